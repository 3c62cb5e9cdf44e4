package server

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"limitd/internal/client"
	"limitd/internal/config"
)

func TestStandInPassesTheStickyCheckAndDecidesNothing(t *testing.T) {
	o := Options{Config: config.Default(), Log: slog.New(slog.DiscardHandler)}
	for i, addr := range []*string{&o.Node.RESP, &o.Node.HTTP} {
		ln, err := net.Listen("tcp", fmt.Sprintf("127.0.82.%d:0", i+1)) // no other test uses these addresses
		if err != nil {
			t.Fatal(err)
		}
		*addr = ln.Addr().String()
		ln.Close()
	}
	closeAll, err := openStandIn(o, newServer(o.Log), true)
	defer closeAll()
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{"/healthz": 200, "/readyz?sticky": 200, "/readyz": 503, "/metrics": 200} {
		r, err := http.Get("http://" + o.Node.HTTP + path)
		if err != nil || r.StatusCode != want {
			t.Fatalf("%s: %v, %v", path, r, err)
		}
		r.Body.Close()
	}
	c := client.Client{Addr: o.Node.RESP, AnyState: true}
	for want, command := range map[string][]any{"was_ready:1": {"INFO", "raft"}, "LOADING": {"INCR", "k"}} {
		if got := fmt.Sprint(c.Call(t.Context(), time.Minute, command...)); !strings.Contains(got, want) {
			t.Errorf("%v: %s", command, got)
		}
	}
}
