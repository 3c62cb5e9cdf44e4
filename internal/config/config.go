// Package config reads and validates the TOML file that the nodes of a cluster share.
package config

import (
	"time"

	"limitd/cluster"
)

// Config is everything that a node can be told. It is read from one TOML file
// that all nodes of a cluster share; every key has a default ([Default])
// and cluster.example.toml shows them all.
type Config struct {
	RequirePass     string    `toml:"requirepass"`      // the password of the default user; empty: there is none
	RequirePassFile string    `toml:"requirepass_file"` // its first line is such a password
	PasswordsFile   string    `toml:"passwords_file"`   // each line is one
	Users           []User    `toml:"user"`
	Webhooks        []Webhook `toml:"webhook"`
	Cluster         Cluster   `toml:"cluster"`
	Nodes           []Node    `toml:"node"`
	Raft            Raft      `toml:"raft"`
	Limits          Limits    `toml:"limits"`
	RESP            RESP      `toml:"resp"`
	HTTP            HTTP      `toml:"http"`
	Peers           Peers     `toml:"peers"`
	TLS             TLS       `toml:"tls"`
	Log             Log       `toml:"log"`
	Process         Process   `toml:"process"`
	Backup          Backup    `toml:"backup"`

	fetched  []string // the default user's passwords from files or LIMITD_PASSWORDS
	warnings []string // about the file and the variables
}

// Cluster names the cluster.
type Cluster struct {
	Name string `toml:"name"` // in messages only: what tells clusters apart is their random id
}

// Node is one [[node]]. The first one listed founds the cluster.
type Node struct {
	ID   string `toml:"id"`
	RESP string `toml:"resp"` // host:port for clients
	Peer string `toml:"peer"` // host:port for the other nodes
	HTTP string `toml:"http"` // host:port for HTTP; empty: off
	GRPC string `toml:"grpc"` // host:port for Envoy; empty: off
	Data string `toml:"data"` // directory; a relative one starts at the working directory of the process
	Zone string `toml:"zone"` // see [Peers.Zone]

	Advertise     string `toml:"advertise"`      // host[:port] that clients dial; see [Node.Member]
	PeerAdvertise string `toml:"peer_advertise"` // host[:port] that the other nodes dial

	RedisCluster          string `toml:"redis_cluster"` // host:port; empty: off. See [Node.ModeListeners]
	RedisClusterAdvertise string `toml:"redis_cluster_advertise"`
	Sentinel              string `toml:"sentinel"`
	SentinelAdvertise     string `toml:"sentinel_advertise"`
}

// Raft holds the timings of the agreement and the storage of its log.
type Raft struct {
	Heartbeat Duration `toml:"heartbeat"`
	Election  Duration `toml:"election"`
	Lease     Duration `toml:"lease"`
	LogStore  string   `toml:"log_store"` // bolt or wal; empty: what the data directory was made with, see cluster.NewStore
	DiskStall Duration `toml:"disk_stall"`
	// SerialSync makes a leader sync an entry before it sends it.
	SerialSync bool `toml:"serial_sync"`

	FastFailover bool `toml:"fast_failover"`
	// SilenceTimeout is how long a leader may give no sign of life. 0 turns the detector off.
	SilenceTimeout Duration `toml:"silence_timeout"`
}

// Limits bounds what one node takes on.
type Limits struct {
	RequestTimeout   Duration `toml:"request_timeout"`
	LeaderWait       Duration `toml:"leader_wait"`
	Durability       string   `toml:"durability"` // sync or async
	MaxAsyncLag      Duration `toml:"max_async_lag"`
	MaxQueueRequests int      `toml:"max_queue_requests"`
	MaxQueueBytes    Size     `toml:"max_queue_bytes"`
	MaxMemory        Memory   `toml:"max_memory"`
	MinFreeDisk      Size     `toml:"min_free_disk"`
	MaxKey           Size     `toml:"max_key"`
	MaxLogEntries    int      `toml:"max_log_entries"`
	IDTTL            Duration `toml:"id_ttl"`
	MaxHold          Duration `toml:"max_hold"`
	Scripting        bool     `toml:"scripting"`
	MaxIDs           int      `toml:"max_ids"`
	MaxRecordsPerKey int      `toml:"max_records_per_key"`
}

// RESP bounds what one client connection may ask.
type RESP struct {
	MaxArgs         int      `toml:"max_args"`
	MaxArgBytes     Size     `toml:"max_arg_bytes"`
	MaxRequestBytes Size     `toml:"max_request_bytes"`
	MaxPipeline     int      `toml:"max_pipeline"`
	MaxClients      int      `toml:"max_clients"`
	MaxClientsPerIP Count    `toml:"max_clients_per_ip"`
	IdleTimeout     Duration `toml:"idle_timeout"`
	WriteTimeout    Duration `toml:"write_timeout"`
	OutputBuffer    Size     `toml:"output_buffer"`
	MaxBuffers      Size     `toml:"max_buffers"`
	SentinelMaster  string   `toml:"sentinel_master"`
}

const defaultMaxRequest = 3 << 20

// RequestBytes is the size of the largest command. The default yields to a small max_buffers.
func (r RESP) RequestBytes() Size {
	if r.MaxRequestBytes == defaultMaxRequest {
		return min(defaultMaxRequest, max(1<<20, r.MaxBuffers/2))
	}
	return r.MaxRequestBytes
}

// Default returns the defaults, without any node.
func Default() Config {
	return Config{
		Cluster: Cluster{Name: "limitd"},
		Log:     Log{Level: "info", Format: "text"},
		Process: Process{ShortTimeSlices: true, StopTimeout: Duration(cluster.DefaultStopTimeout)},
		Backup:  defaultBackup,
		HTTP:    HTTP{Headers: []string{"draft-10"}, MaxClients: 4096, MaxUpstashBody: 10 << 20},
		Raft: Raft{
			Heartbeat: Duration(time.Second),
			Election:  Duration(time.Second),
			Lease:     Duration(time.Second),
			DiskStall: Duration(60 * time.Second),

			FastFailover:   true,
			SilenceTimeout: Duration(300 * time.Millisecond),
		},
		Limits: Limits{
			RequestTimeout:   Duration(time.Second),
			LeaderWait:       Duration(200 * time.Millisecond),
			Durability:       "sync",
			MaxAsyncLag:      Duration(100 * time.Millisecond),
			MaxQueueRequests: 65536,
			MaxQueueBytes:    64 << 20,
			MaxMemory:        Memory{Percent: 50},
			MinFreeDisk:      256 << 20,
			MaxKey:           defaultMaxKey,
			MaxLogEntries:    100_000,
			IDTTL:            Duration(time.Minute),
			MaxHold:          Duration(24 * time.Hour),
			Scripting:        true,
			MaxIDs:           1_000_000,
			MaxRecordsPerKey: 1024,
		},
		RESP: RESP{
			MaxArgs:         1 << 17,
			MaxArgBytes:     64 << 10,
			MaxRequestBytes: defaultMaxRequest,
			MaxPipeline:     10000,
			MaxClients:      20000,
			MaxClientsPerIP: 0,
			IdleTimeout:     0,
			WriteTimeout:    Duration(5 * time.Second),
			OutputBuffer:    8 << 20,
			SentinelMaster:  "mymaster",
			MaxBuffers:      256 << 20,
		},
	}
}

// Node finds a node by its id.
func (c *Config) Node(id string) (Node, bool) {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n, true
		}
	}
	return Node{}, false
}

const defaultMaxKey = 8 << 10
