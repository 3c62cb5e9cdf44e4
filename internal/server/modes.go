package server

import (
	"fmt"
	"net"

	"limitd/internal/base/osutil"
	"limitd/internal/config"
	"limitd/resp"
)

// endpoints are the addresses that the node tells its peers about, by mode.
func endpoints(self config.Node) map[string]string {
	all := map[string]string{}
	for _, l := range self.ModeListeners() {
		all[l.Mode] = l.Advertised
	}
	return all
}

// serveModes opens the listeners for the clients of Redis Cluster and Sentinel. Closing the
// RESP server closes them.
func (s *server) serveModes(self config.Node) error {
	for _, l := range self.ModeListeners() {
		ln, err := net.Listen("tcp", l.Listen)
		if err != nil {
			return fmt.Errorf("cannot listen for %s clients on %s: %w", l.Mode, l.Listen, osutil.Cause(err))
		}
		s.log.Info("listening", "mode", l.Mode, "address", l.Listen, "advertise", l.Advertised)
		s.accept(ln, map[string]resp.Mode{"cluster": resp.Cluster, "sentinel": resp.Sentinel}[l.Mode])
	}
	return nil
}
