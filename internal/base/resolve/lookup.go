package resolve

import (
	"context"
	"net"
	"os"
	"sync"
	"time"
)

// The bounds of how long a repeated lookup waits for each name server.
const (
	minServerWait = 250 * time.Millisecond
	maxServerWait = time.Second
)

// Lookup returns the IP addresses of a host.
//
// The system's resolver waits 5 s for a silent name server, for each search domain, which is longer
// than most callers have. So while its answer is late, Lookup repeats the question with shorter waits.
// Only the system's resolver can fail the lookup, because a slow server may be the only one that
// knows the name.
func Lookup(ctx context.Context, host string) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		ips []string
		err error
	}
	answers := make(chan answer, 2)
	go func() {
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		answers <- answer{ips, err}
	}()
	go func() {
		for wait := minServerWait; ; wait = min(2*wait, maxServerWait) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(wait):
			}
			if ips, err := skipSilentServers(wait).LookupHost(ctx, host); err == nil {
				answers <- answer{ips: ips}
				return
			}
		}
	}()
	first := <-answers
	return first.ips, first.err
}

// skipSilentServers returns a resolver that stops asking a name server once it has not answered within wait.
func skipSilentServers(wait time.Duration) *net.Resolver {
	var silent sync.Map
	dial := func(ctx context.Context, network, server string) (net.Conn, error) {
		if _, skip := silent.Load(server); skip {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		conn, err := (&net.Dialer{Timeout: wait}).DialContext(ctx, network, server)
		if err != nil {
			return nil, err
		}
		time.AfterFunc(wait, func() {
			if conn.SetWriteDeadline(time.Now()) == nil { // it is still open, so there was no answer
				silent.Store(server, true)
				conn.Close()
			}
		})
		return conn, nil
	}
	// Without StrictErrors, a timeout would lead on to the next search domain, and so to another host.
	return &net.Resolver{PreferGo: true, StrictErrors: true, Dial: dial}
}
