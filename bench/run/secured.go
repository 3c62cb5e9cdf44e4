package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"limitd/internal/testutil/testcert"
	"limitd/proc"
	"limitd/proc/nodes"
)

// secured compares the load of the row admitted on nodes with peer TLS and scraped
// metrics, and optionally client TLS, with the same load on the plaintext nodes.
func secured(name string, bound float64, clientTLS bool) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		secret := filepath.Join(e.dir, "cluster-secret")
		ports, err := proc.FreeAddrs(3)
		if err = errors.Join(err, os.WriteFile(secret, []byte(rand.Text()+rand.Text()), 0o600)); err != nil {
			return nil, err
		}
		cfg, args, scheme := nodes.Config{Program: e.cluster.Program}, []string{"--cluster-secret-file", secret}, "http://"
		if clientTLS {
			ca := testcert.NewCA(e.dir, "ca")
			cert := ca.Issue("node", time.Now().Add(runPatience), "127.0.0.1")
			cfg.TLS, args, scheme = ca.Trust(), append(args, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile), "https://"
		}
		httpAddr := map[string]string{"n1": ports[0], "n2": ports[1], "n3": ports[2]}
		cfg.Args = func(n *nodes.Node) []string { return append([]string{"--http-listen", httpAddr[n.ID]}, args...) }
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: cfg.TLS}, Timeout: nodes.Patience}
		defer client.CloseIdleConnections()

		r, res := admittedAtLeader, &result{name: name + " / plaintext", unit: "calls/s", ratio: true, bound: bound, other: "plaintext"}
		r.ours = int(float64(r.ours) / min(e.scale, 1)) // a shortened load would mostly measure the 200 handshakes
		return res, r.alternate(ctx, e, cfg, func(plain float64, runOther func() (float64, error)) error {
			done, scraped := make(chan struct{}), make(chan error)
			go func() { scraped <- scrape(client, scheme, ports, done) }()
			rate, err := runOther()
			close(done)
			res.add(rate, plain)
			return errors.Join(err, <-scraped)
		})
	}
}

// scrape reads every node's metrics once a second until done is closed.
func scrape(client *http.Client, scheme string, addrs []string, done <-chan struct{}) error {
	for tick := time.Tick(time.Second); ; {
		for _, addr := range addrs {
			reply, err := client.Get(scheme + addr + "/metrics")
			if err != nil {
				return err
			}
			body, err := io.ReadAll(reply.Body)
			reply.Body.Close()
			if err != nil || !bytes.Contains(body, []byte("limitd_decisions_total")) {
				return fmt.Errorf("no metrics from %s: %s, %v", addr, reply.Status, err)
			}
		}
		select {
		case <-done:
			return nil
		case <-tick:
		}
	}
}
