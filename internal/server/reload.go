package server

import (
	"errors"
	"os"
	"slices"
	"time"

	"limitd/internal/base/certs"
	"limitd/internal/base/logging"
	"limitd/internal/config"
	"limitd/internal/webhook"
	"limitd/limiter"
)

// reloader applies part of the configuration to a running node.
type reloader struct {
	prepare func(config.Config) (commit func(), err error)
	keys    []string
}

// onReload registers a part that SIGHUP reloads, and the keys that it covers. prepare
// must change nothing; commit is called only if every part is valid.
func (s *server) onReload(prepare func(config.Config) (commit func(), err error), keys ...string) {
	s.reloaders = append(s.reloaders, reloader{prepare, keys})
}

// reloadOn reloads at each signal, and when certificate files change, until done is closed.
func (s *server) reloadOn(signals <-chan os.Signal, done <-chan struct{}, o Options) {
	var err error // of the last signal
	for polls := time.Tick(certPoll); ; {
		select {
		case <-done:
			return
		case <-polls:
			s.pollCertificates()
			s.warnOfExpiry()
			s.svc.Metrics.ReloadFailed.Store(err != nil || s.watch.failed())
		case <-signals:
			err = s.reload(o)
			if s.svc.Metrics.ReloadFailed.Store(err != nil); err != nil {
				s.log.Error("reload failed; keeping the previous settings", "error", err)
			} else {
				logging.Always(s.log, "reloaded configuration")
			}
		}
	}
}

func (s *server) reload(o Options) error {
	next, err := o.Reload()
	if err != nil {
		return err
	}
	var commits []func()
	ignored := config.Changed(o.Config, o.Node, next.Config, next.Self)
	for _, r := range s.reloaders {
		commit, err := r.prepare(next.Config)
		if err != nil {
			return err
		}
		commits = append(commits, commit)
		ignored = slices.DeleteFunc(ignored, func(key string) bool { return slices.Contains(r.keys, key) })
	}
	for _, commit := range commits {
		commit()
	}
	s.reloaded.Store(new(config.Revert(next.Config, o.Config, ignored)))
	if len(ignored) > 0 {
		s.log.Warn("some changed settings need a restart", "keys", ignored)
	}
	s.warn(next.Config)
	return nil
}

// warn logs the settings that are probably mistakes.
func (s *server) warn(cfg config.Config) {
	for _, text := range cfg.Warnings() {
		s.log.Warn(text)
	}
	s.warnOfExpiry()
}

// openSettings loads the certificate for clients and registers the reloadable settings.
func (s *server) openSettings(o Options) error {
	if o.Config.TLS.Cert != "" {
		s.tls = new(certs.Server)
	}
	s.onReload(s.prepareWatch)
	s.onReload(s.prepareTLS, "tls.cert", "tls.key", "tls.client_ca")
	for _, r := range s.reloaders { // these two also load the first settings
		commit, err := r.prepare(o.Config)
		if err != nil {
			return err
		}
		commit()
	}
	s.warn(o.Config)
	s.onReload(s.prepareUsers, "requirepass", "requirepass_file", "passwords_file")
	s.onReload(func(c config.Config) (func(), error) {
		return func() { o.Level.Set(c.Log.SlogLevel()) }, nil
	}, "log.level")
	return nil
}

// openWebhooks runs before the node can decide a call, so that a new webhook misses no event.
func (s *server) openWebhooks(cfg config.Config) {
	s.hooks = webhook.New(s.limiter, func() bool { return !s.loading.Load() && s.node.Leading() }, s.log)
	s.hooks.Configure(cfg.Hooks())
	s.onReload(func(c config.Config) (func(), error) {
		return func() { s.hooks.Configure(c.Hooks()) }, nil
	})
}

func (s *server) webhookVitals() (all []limiter.WebhookVitals) {
	stats, _ := s.hooks.Stats()
	for _, w := range stats {
		all = append(all, limiter.WebhookVitals{Name: w.Name, Delivered: w.Delivered, Failed: w.Failed, Missed: w.Missed, LagMS: w.Lag.Milliseconds()})
	}
	return all
}

func (s *server) prepareTLS(c config.Config) (func(), error) {
	if (c.TLS.Cert != "") != (s.tls != nil) {
		return nil, errors.New("turning TLS on or off needs a restart")
	}
	if c.TLS.CA != "" {
		if _, err := certs.LoadPool(c.TLS.CA); err != nil {
			return nil, err
		}
	}
	if s.tls == nil {
		return func() {}, nil
	}
	return s.tls.Prepare(c.TLS.Cert, c.TLS.Key, c.TLS.ClientCA)
}

func (s *server) prepareUsers(c config.Config) (func(), error) {
	users := c.AuthUsers()
	if len(users) == 0 && !s.svc.Users.Open() {
		return nil, errors.New("no password is configured: turning authentication off needs a restart")
	}
	return func() {
		s.svc.Users.Replace(users)
		s.resp.DisconnectRemovedUsers()
	}, nil
}
