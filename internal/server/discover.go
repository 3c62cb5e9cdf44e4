package server

import (
	"context"
	"errors"
	"net"

	"limitd/internal/base/resolve"
)

// resolver returns the cluster.Config.Discover for names of the form HOST:PORT, or nil if there are none.
func resolver(names []string) func(context.Context) ([]string, error) {
	if len(names) == 0 {
		return nil
	}
	return func(ctx context.Context) (addrs []string, failed error) {
		for _, name := range names {
			host, port, _ := net.SplitHostPort(name)
			ips, err := resolve.Lookup(ctx, host)
			failed = errors.Join(failed, err)
			for _, ip := range ips {
				addrs = append(addrs, net.JoinHostPort(ip, port))
			}
		}
		return addrs, failed
	}
}
