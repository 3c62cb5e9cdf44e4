package server

import (
	"fmt"
	"slices"
	"time"

	"limitd/internal/base/certs"
	"limitd/internal/base/logging"
	"limitd/internal/config"
)

// certPoll is the interval at which certificate files are read. Unlike inotify, reading works
// through swapped symbolic links and on every file system.
const certPoll = 5 * time.Second

// certWatch reloads certificates, keys and CAs when their files change. It applies nothing
// else, because other files may be half-edited until the operator sends SIGHUP.
//
//   - The node watches the files of tls.cert, tls.key, tls.client_ca, peers.cert, peers.key and
//     peers.ca. Changes to the configuration, passwords and the cluster secret still need a reload.
//   - If a file is incomplete, the key does not match or the certificate is not currently valid,
//     the node keeps the previous files and tries again. It logs "cannot load the changed
//     certificate files" once, and sets limitd_reload_failed.
//
// From 14 days before a certificate expires, the node logs "the TLS certificate expires soon" once a
// day. After it has expired, the node logs an error instead. A node can start with an expired
// certificate for clients, but not for peers.
type certWatch struct {
	config config.Config // of the start, or of the last SIGHUP that succeeded
	groups []*certGroup
}

// certGroup is a set of files that are loaded together.
type certGroup struct {
	use   string // as in limitd_certificate_expiry_timestamp_seconds
	key   string // a setting of the reloader that loads them
	files []string

	loaded  certs.Digest // of the contents in use
	seen    certs.Digest // at the previous poll
	refused certs.Digest // of the present contents if they did not load, or else zero

	// The reloader of the peers also reads the cluster secret, which must not have changed.
	secretFile string
	secret     certs.Digest
}

// prepareWatch must run before the files are loaded, so that a change in between is noticed.
func (s *server) prepareWatch(c config.Config) (func(), error) {
	groups := []*certGroup{
		{use: "client", key: "tls.cert", files: []string{c.TLS.Cert, c.TLS.Key, c.TLS.ClientCA}},
		{use: "peer", key: "peers.cert", files: []string{c.Peers.Cert, c.Peers.Key, c.Peers.CA}, secretFile: c.Peers.SecretFile},
	}
	for _, g := range groups {
		g.loaded = certs.Sum(g.files...)
		g.secret = certs.Sum(g.secretFile)
	}
	return func() { s.watch = certWatch{c, groups} }, nil
}

// failed reports whether some files have changed and cannot be loaded.
func (w certWatch) failed() bool {
	return slices.ContainsFunc(w.groups, func(g *certGroup) bool { return g.refused != certs.Digest{} })
}

// pollCertificates loads the files that have changed and then stayed the same for one interval.
// It waits because a chain or bundle that is cut between two certificates is valid. A failure is
// logged once but retried, because a certificate may only be not valid yet.
func (s *server) pollCertificates() {
	for _, g := range s.watch.groups {
		previous := g.seen
		g.seen = certs.Sum(g.files...)
		if g.seen == g.loaded {
			g.refused = certs.Digest{}
			continue
		}
		if g.seen != previous {
			continue
		}
		commit, err := s.prepareGroup(g)
		if certs.Sum(g.files...) != g.seen {
			continue // they changed while they were loaded
		}
		if err != nil {
			if g.refused != g.seen {
				s.log.Error("cannot load the changed certificate files; keeping the previous ones", "use", g.use, "error", err)
			}
			g.refused = g.seen
			continue
		}
		commit()
		g.loaded, g.refused = g.seen, certs.Digest{}
		logging.Always(s.log, "reloaded certificates", "use", g.use)
	}
}

func (s *server) prepareGroup(g *certGroup) (commit func(), err error) {
	i := slices.IndexFunc(s.reloaders, func(r reloader) bool { return slices.Contains(r.keys, g.key) })
	commit, err = s.reloaders[i].prepare(s.watch.config)
	if certs.Sum(g.secretFile) != g.secret {
		return nil, fmt.Errorf("the cluster secret file %s has changed too; send SIGHUP to load both", g.secretFile)
	}
	return commit, err
}
