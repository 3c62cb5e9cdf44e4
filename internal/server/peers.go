package server

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"limitd/internal/base/peertls"
	"limitd/internal/config"
)

// openPeerTLS loads the peer credentials and has SIGHUP reload them.
func (s *server) openPeerTLS(o Options) (*peertls.Credentials, error) {
	current, err := o.Config.Peers.Credentials(o.Node)
	if err != nil {
		return nil, err
	}
	warn := func() {
		if current != nil && current.AllowsPlaintext() {
			s.log.Warn("peers without credentials are accepted; remove peers.allow_plaintext once every node has TLS")
		}
	}
	warn()
	if peer := o.Node.Member().Peer; config.IsWildcard(peer) {
		s.log.Warn("nodes on other machines cannot dial a wildcard address; set --advertise", "peer", peer)
	}
	s.onReload(func(c config.Config) (func(), error) {
		next, err := c.Peers.Credentials(o.Node)
		if err == nil && next == nil && current != nil {
			err = errors.New("turning peer TLS off needs a restart")
		}
		return func() {
			if current = next; next != nil {
				s.node.SetTLS(next)
				warn()
			}
		}, err
	}, "peers.secret_file", "peers.ca", "peers.cert", "peers.key", "peers.allow_plaintext")
	return current, nil
}

// awaitOwnNames waits until the names in the listen addresses resolve to this machine: a new
// pod or VM often starts before its DNS record. It returns false if the node is told to stop.
func awaitOwnNames(ctx context.Context, signals <-chan os.Signal, o Options) bool {
	var logged time.Time
	for _, address := range []string{o.Node.Peer, o.Node.RESP, o.Node.HTTP} {
		host, _, _ := net.SplitHostPort(address)
		if _, err := netip.ParseAddr(host); err == nil || host == "" {
			continue
		}
		for {
			ln, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
			if err == nil {
				ln.Close()
			}
			if _, dns := errors.AsType[*net.DNSError](err); !dns && !errors.Is(err, syscall.EADDRNOTAVAIL) {
				break // the real listener reports any other error
			}
			if time.Since(logged) >= joinRemind {
				logged = time.Now()
				o.Log.Warn("listen address does not resolve to this machine yet; retrying", "address", address, "error", err)
			}
			select {
			case <-ctx.Done():
				return false
			case <-signals:
				return false
			case <-time.After(500 * time.Millisecond):
			}
		}
	}
	return true
}
