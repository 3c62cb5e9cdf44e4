package server

import (
	"log/slog"
	"os"
	"strings"
	"time"

	"limitd/algo"
	"limitd/cluster"
	"limitd/internal/client"
	"limitd/internal/config"
	"limitd/limiter"
	"limitd/resp"
)

// What each room is told of the configuration.

func (s *server) clusterConfig(cfg config.Config, self config.Node, join Join) cluster.Config {
	cpu := new(cpuMeter)
	c := cluster.Config{
		ID:                self.ID,
		Members:           cfg.Members(),
		PeerListen:        self.Peer,
		AutoJoin:          len(cfg.Peers.Members) > 0,
		Discover:          resolver(cfg.Peers.DiscoverNames(self)),
		Voters:            cfg.Peers.Voters,
		StopTimeout:       time.Duration(cfg.Process.StopTimeout),
		FinalBackup:       cfg.Backup.To != "",
		BackupURL:         cfg.Backup.To,
		NonVoter:          join.NonVoter,
		DataDir:           self.Data,
		Insecure:          cfg.Peers.Insecure,
		Heartbeat:         time.Duration(cfg.Raft.Heartbeat),
		Election:          time.Duration(cfg.Raft.Election),
		Lease:             time.Duration(cfg.Raft.Lease),
		DiskStall:         time.Duration(cfg.Raft.DiskStall),
		SerialSync:        cfg.Raft.SerialSync,
		NoFastFailover:    !cfg.Raft.FastFailover,
		SilenceTimeout:    time.Duration(cfg.Raft.SilenceTimeout),
		LogStore:          cfg.Raft.LogStore,
		SnapshotInterval:  30 * time.Second,
		SnapshotThreshold: 4096,
		TrailingBytes:     256 << 20,
		MinFreeDisk:       int64(cfg.Limits.MinFreeDisk),
		ZoneData:          algo.ZoneData(),
		Logger:            s.log,
		Removed:           func(err error) { s.removed <- removal{err, s.leaving.Load() > 0} },
		Busy:              cpu.busy,
		CPUUsed:           cpu.used,
		CPULimit:          (&cpuQuota{root: os.DirFS("/")}).cores,
		Restart:           func(r cluster.Restart) { s.restarts <- r },
		Fatal:             s.fatal,
	}
	c.Zone, _ = cfg.Peers.Zone(self) // it has been validated
	if join.Member != "" {
		member := client.Client{Addr: join.Member}
		if !strings.HasPrefix(join.Member, "redis://") {
			member.CACert, member.Cert, member.Key = cfg.TLS.CA, cfg.TLS.Cert, cfg.TLS.Key
		}
		if os.Getenv(client.EnvPassword)+os.Getenv(client.EnvPasswordFile) == "" && !strings.Contains(join.Member, "@") {
			member.User, member.Password = cfg.AdminLogin()
		}
		s.joiner = &joiner{member: member, peer: self.Member().Peer, data: self.Data, log: s.log, remind: joinRemind}
		c.Join = s.joiner.ask
	}
	return c
}

func (s *server) limiterConfig(l config.Limits, maxMemory int64) limiter.Config {
	c := limitsConfig(s.node.Status().ID, l, maxMemory, s.log)
	c.DiskLow, c.OwnDiskLow, c.Loading = s.node.DiskLow, s.node.OwnDiskLow, s.loading.Load
	c.Voters = func() int { return s.node.Status().Voters }
	return c
}

func limitsConfig(id string, l config.Limits, maxMemory int64, log *slog.Logger) limiter.Config {
	return limiter.Config{
		Node:             id,
		RequestTimeout:   time.Duration(l.RequestTimeout),
		LeaderWait:       time.Duration(l.LeaderWait),
		RoundTime:        limiter.ServerRoundTime,
		MaxAsyncLag:      time.Duration(l.MaxAsyncLag),
		AsyncFlush:       min(limiter.DefaultConfig().AsyncFlush, time.Duration(l.MaxAsyncLag)/4),
		Log:              log,
		MaxQueue:         l.MaxQueueRequests,
		MaxQueueBytes:    int64(l.MaxQueueBytes),
		MaxMemory:        maxMemory,
		MaxLogEntries:    l.MaxLogEntries,
		MaxKey:           int(l.MaxKey),
		NoScripts:        !l.Scripting,
		MaxIDs:           l.MaxIDs,
		MaxRecordsPerKey: l.MaxRecordsPerKey,
		IDTTL:            time.Duration(l.IDTTL),
	}
}

func respConfig(cfg config.Config, maxMemory int64, log *slog.Logger) resp.Config {
	r := cfg.RESP
	return resp.Config{
		MaxArgs:         r.MaxArgs,
		MaxArgBytes:     int(r.MaxArgBytes),
		MaxRequestBytes: int(r.RequestBytes()),
		MaxPipeline:     r.MaxPipeline,
		MaxClients:      r.MaxClients,
		MaxClientsPerIP: int(r.MaxClientsPerIP),
		IdleTimeout:     time.Duration(r.IdleTimeout),
		WriteTimeout:    time.Duration(r.WriteTimeout),
		OutputBuffer:    int(r.OutputBuffer),
		MaxBuffers:      int64(r.MaxBuffers),
		MaxKey:          int(cfg.Limits.MaxKey),
		MaxMemory:       maxMemory,
		Logger:          log,
	}
}
