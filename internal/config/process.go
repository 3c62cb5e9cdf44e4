package config

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// TLS secures the listeners for clients. All values are paths of PEM files.
type TLS struct {
	Cert     string `toml:"cert"`
	Key      string `toml:"key"`
	ClientCA string `toml:"client_ca"` // if set, clients need a certificate
	CA       string `toml:"ca"`        // verifies other members' client listeners
}

// Log configures the node's log.
type Log struct {
	Level  string `toml:"level"`
	Format string `toml:"format"`

	StatusEvery Duration `toml:"status_every"` // 0: off
}

// Process holds what the node asks of the operating system.
type Process struct {
	ShortTimeSlices bool     `toml:"short_time_slices"`
	StopTimeout     Duration `toml:"stop_timeout"`
}

var logFormats = []string{"text", "json"}

var logLevels = map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}

// SlogLevel returns the level of a validated configuration.
func (l Log) SlogLevel() slog.Level { return logLevels[strings.ToLower(l.Level)] }

func (c *Config) validateProcess(es *KeyErrors) {
	if _, ok := logLevels[strings.ToLower(c.Log.Level)]; !ok {
		es.add("log.level", "%.64q is unknown: use debug, info, warn or error", c.Log.Level)
	}
	if !slices.Contains(logFormats, c.Log.Format) {
		es.add("log.format", "%.64q is unknown: use text or json", c.Log.Format)
	}
	if d := time.Duration(c.Log.StatusEvery); d != 0 && (d < time.Second || d > time.Hour) {
		es.add("log.status_every", "%v is not from 1s to 1h", d)
	}
	if d := time.Duration(c.Process.StopTimeout); d < 10*time.Second || d > time.Hour {
		es.add("process.stop_timeout", "%v is not from 10s to 1h", d)
	}
	switch t := c.TLS; {
	case t.Cert != "" && t.Key == "":
		es.add("tls.cert", "requires tls.key")
	case t.Cert == "" && t.Key != "":
		es.add("tls.key", "requires tls.cert")
	case t.Cert == "" && t.ClientCA != "":
		es.add("tls.client_ca", "requires tls.cert and tls.key")
	}
	for i, n := range c.Nodes {
		if _, err := CheckAddress(n.HTTP); n.HTTP != "" && err != nil {
			es.add(fmt.Sprintf("node[%d].http", i), "%v", err)
		}
		switch loopback, err := CheckAddress(n.GRPC); {
		case n.GRPC == "":
		case err != nil:
			es.add(fmt.Sprintf("node[%d].grpc", i), "%v", err)
		case !loopback && !c.guarded():
			es.add(fmt.Sprintf("node[%d].grpc", i), "%s is reachable from other machines, and clients need no password: set requirepass, or use a loopback address such as 127.0.0.1", n.GRPC)
		}
	}
}
