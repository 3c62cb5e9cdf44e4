package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/testutil/nettest"
)

// The failures of a real DNS server are in e2e/deploy/dns_test.go.
func TestLastAddressIsUsedWithoutDelayingTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Resolver
		answer := func(ip string, delay time.Duration) {
			time.Sleep(queryTimeout)
			synctest.Wait()
			r.Lookup = func(ctx context.Context, _ string) ([]string, error) {
				select {
				case <-ctx.Done():
					return nil, ctx.Err()
				case <-time.After(delay):
				}
				if ip == "" {
					return nil, errors.New("no such host")
				}
				return []string{ip}, nil
			}
		}
		expect := func(timeout time.Duration, want string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			ips, err := r.Resolve(ctx, "n1.test")
			if got := fmt.Sprint(ips, err, time.Since(began)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		answer("", time.Hour)
		expect(time.Second, "[] lookup n1.test: no answer from DNS 1s")
		answer("", 0)
		expect(time.Second, "[] no such host 0s")
		answer("127.0.0.1", 5*time.Second)
		expect(10*time.Second, "[127.0.0.1] <nil> 5s")
		answer("127.0.0.2", 0)
		expect(time.Second, "[127.0.0.2] <nil> 0s")
		answer("", 0)
		expect(time.Second, "[127.0.0.2] <nil> 0s")

		answer("", time.Hour)
		expect(40*time.Millisecond, "[127.0.0.2] <nil> 10ms")
		expect(time.Second, "[127.0.0.2] <nil> 90ms")
		expect(time.Second, "[127.0.0.2] <nil> 0s")

		answer("127.0.0.3", time.Second)
		expect(time.Second, "[127.0.0.2] <nil> 100ms")
		answer("", 0)
		expect(time.Second, "[127.0.0.3] <nil> 0s")
	})
}

func TestNamesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Resolver{Lookup: func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }}
		for i := range maxNames + 1 {
			r.Resolve(t.Context(), fmt.Sprint("n", i))
			time.Sleep(time.Second)
		}
		if len(r.names) != maxNames || r.names["n0"] != nil {
			t.Errorf("%d names, and the oldest is %v", len(r.names), r.names["n0"])
		}
	})
}

func TestDialTriesEachAddress(t *testing.T) {
	ln := nettest.Listen(t)
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	r := Resolver{Lookup: func(context.Context, string) ([]string, error) { return []string{"127.0.0.2", "127.0.0.1"}, nil }}
	conn, err := r.Dial(t.Context(), net.Dialer{}, "n1.test:"+port, time.Now().Add(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
