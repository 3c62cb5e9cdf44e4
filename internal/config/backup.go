package config

import (
	"time"

	"limitd/internal/backup"
)

// Backup configures the backups that the nodes upload themselves.
type Backup struct {
	To    string   `toml:"to"` // empty: off
	Every Duration `toml:"every"`
	Keep  Duration `toml:"keep"`
}

const day = 24 * time.Hour

var defaultBackup = Backup{Every: Duration(5 * time.Minute), Keep: Duration(7 * day)}

func (c *Config) validateBackup(es *KeyErrors) {
	b := c.Backup
	if c.Peers.InitOnce && (b.To == "" || len(c.Peers.Discover) == 0) {
		es.add("peers.init_once", "requires --discover and --backup-to, whose bucket remembers that a cluster has existed")
	}
	if b.To == "" {
		if b != defaultBackup {
			es.add("backup.to", "is not set, so --backup-every and --backup-keep would have no effect")
		}
		return
	}
	if _, err := backup.New(b.To); err != nil {
		es.add("backup.to", "%v", err)
	}
	if d := time.Duration(b.Every); d < 10*time.Second || d > day {
		es.add("backup.every", "%v is not from 10s to 1d", d)
	}
	if d := time.Duration(b.Keep); b.Keep < b.Every || d > 3650*day {
		es.add("backup.keep", "%v is not from backup.every to 3650d", d)
	}
}
