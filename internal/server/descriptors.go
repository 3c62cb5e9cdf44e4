package server

import (
	"fmt"
	"math"
	"syscall"

	"limitd/internal/api/envoy"
)

// A node stops if it cannot open a segment of its log, so clients must not use up its file descriptors.
// Each listener counts a connection from the accept to the close, TLS handshake included, and the
// bounds of the listeners leave these descriptors free.
const (
	forFiles      = 96  // a segment for each 16 MiB of log, snapshots, backups, listeners and name lookups
	forWebhooks   = 24  // a connection for each of 16, and some that are being replaced
	forPeers      = 128 // about 16 for each other member
	forHandshakes = 64  // the peer port's bound on connections that are not authenticated yet
	forOverflow   = 72  // what resp holds beyond its bound: 64 clients that it is refusing, and 8 local ones

	reservedFiles = forFiles + forWebhooks + forPeers + forHandshakes + forOverflow

	// minOpenFiles is the limit from which that reserve is complete.
	minOpenFiles = 512
)

// clientCaps bounds the connections of each front end. It is 0 for one that is off.
type clientCaps struct{ resp, http, grpc int }

// within lowers the bounds to fit a limit on open files. Each front end has a share of its own, so
// that RESP clients cannot keep out a health check over HTTP.
//
// The node reserves 384 descriptors and a sixteenth of the limit for its files, peers and webhooks.
// HTTP and gRPC each get up to a quarter of the rest if they are on, and the RESP listeners share
// what remains. To give one protocol more, lower resp.max_clients or http.max_clients for the
// other. Under a limit below 512, the reserve may be too small.
//
// Connection pools leave room for health checks. In the last sixteenth of HTTP's share, a
// connection closes after its response. The node's own machine can always have 8 RESP connections,
// as for limitd health.
func (want clientCaps) within(openFiles int) clientCaps {
	reserved := reservedFiles + openFiles/16 // the latter for a longer log and more members
	room := max(openFiles-reserved, openFiles/8, 8)
	fit := clientCaps{http: min(want.http, room/4), grpc: min(want.grpc, room/4)}
	fit.resp = min(want.resp, room-fit.http-fit.grpc)
	// The others get what RESP does not need.
	fit.http = min(want.http, room-fit.resp-fit.grpc)
	fit.grpc = min(want.grpc, room-fit.resp-fit.http)
	return fit
}

// fitClients returns the bounds for this process, and logs them.
func fitClients(o Options) (clientCaps, error) {
	want := clientCaps{resp: o.Config.RESP.MaxClients}
	if o.Node.HTTP != "" {
		want.http = o.Config.HTTP.MaxClients
	}
	if o.Node.GRPC != "" {
		want.grpc = envoy.DefaultMaxConns
	}
	var limit syscall.Rlimit // Go has raised the soft limit to the hard one
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return want, fmt.Errorf("read the limit on open files: %w", err)
	}
	openFiles := int(min(limit.Cur, math.MaxInt32))
	fit := want.within(openFiles)
	log := o.Log.With("open_files", openFiles, "resp_clients", fit.resp, "http_clients", fit.http, "grpc_clients", fit.grpc)
	switch {
	case openFiles < minOpenFiles:
		log.Warn("the limit on open files is too low to reserve enough for the log and the peers; raise it", "minimum", minOpenFiles)
	case fit != want:
		log.Warn("the limit on open files allows fewer clients than configured")
	default:
		log.Info("the limit on open files allows all configured clients")
	}
	return fit, nil
}
