// Command load calls Envoy's rate limit API by gRPC, from many clients that each send their next
// call when the one before is answered. It prints what it counted as one line of JSON.
//
//	load -addrs 127.0.0.1:8081 -name admitted -clients 50 -conns 5 -time 6s
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"
)

// peer is what is asked.
type peer interface {
	// decide makes one call for a key on a connection.
	decide(ctx context.Context, conn int, key string) (admitted bool, err error)
	close() error
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run() error {
	var p plan
	addrs := flag.String("addrs", "", "the comma-separated `ADDRESSES`; the connections are dealt out to them in turn")
	flag.IntVar(&p.clients, "clients", 500, "clients that ask at the same time")
	flag.IntVar(&p.conns, "conns", 50, "connections that they share")
	flag.IntVar(&p.keys, "keys", 100_000, "keys that they ask for")
	flag.StringVar(&p.prefix, "prefix", "key", "of the keys")
	flag.Int64Var(&p.calls, "calls", 0, "end after so many calls, which ask for each key in turn; 0: after -time")
	flag.DurationVar(&p.warmup, "warmup", time.Second, "time that is not counted, before -time")
	flag.DurationVar(&p.time, "time", 6*time.Second, "time that is counted")
	name := flag.String("name", "bench", "key of the descriptor, which the server must have a limit for")
	flag.Parse()
	if *addrs == "" {
		return errors.New("-addrs: give at least one host:port")
	}
	if err := p.check(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.warmup+p.time+patience)
	defer cancel()
	peer, err := dialRatelimit(strings.Split(*addrs, ","), p.conns, *name)
	if err != nil {
		return fmt.Errorf("%s: %w", *addrs, err)
	}
	t := p.run(ctx, peer)
	if err := peer.close(); err != nil {
		return fmt.Errorf("%s: %w", *addrs, err)
	}
	return json.NewEncoder(os.Stdout).Encode(t.report())
}
