package config

// descriptions explains each table and key, for editors and for docs/configuration.md.
var descriptions = map[string]string{
	"passwords_file":   "A file with up to 16 passwords of the user `default`, one per line.",
	"requirepass":      "The password of the user `default`, up to 512 bytes.",
	"requirepass_file": "A file whose first line is the password of the user `default`.",

	"backup":       "Backups that the leader uploads to S3. See docs/backup.md.",
	"backup.every": "The time between two backups: 10 s to 1 day.",
	"backup.keep":  "How long backups are kept: `every` to 3,650 days, as in `\"7d\"`. Beyond a day, one a day is kept. The newest is never removed.",
	"backup.to":    "The URL `s3://BUCKET/PREFIX`. Credentials, region and endpoint come from AWS's usual variables and roles.",

	"cluster":      "The cluster as a whole.",
	"cluster.name": "A name that is only shown in messages.",

	"http":                  "The HTTP listener. See docs/http.md.",
	"http.allowed_hosts":    "Up to 1,024 `Host` names accepted without a password, besides `localhost` and IP addresses.",
	"http.headers":          "The formats of the rate limit headers.",
	"http.max_clients":      "Connections: 2 to 2^20. Half may wait for admission.",
	"http.max_upstash_body": "Body of an Upstash request: 1 KiB to 128 MiB. See docs/upstash.md.",
	"http.trusted_proxies": "Up to 1,024 addresses or CIDR ranges that may use forward-auth, and are skipped in `X-Forwarded-For`. See " +
		"docs/gateways.md.",

	"limits":            "Bounds on what one node takes on.",
	"limits.durability": "Durability of calls whose policy and user set none: `sync` or `async`. See docs/durability.md.",
	"limits.id_ttl":     "Life of an idempotency key. At least 1 s.",
	"limits.leader_wait": "How long a call waits for a leader before `-CLUSTERDOWN`, except during an early election or a transfer: 1 ms to " +
		"`request_timeout`. See docs/failover.md.",
	"limits.max_async_lag":       "Age of an uncommitted write at which asynchronous calls wait: 10 ms to 10 s. The leader's setting applies.",
	"limits.max_hold":            "Longest hold: 1 s to 8,760 h.",
	"limits.max_ids":             "Idempotency keys per user, up to 2^30.",
	"limits.max_key":             "Length of a key or channel, up to 32,510 bytes and `resp.max_arg_bytes`.",
	"limits.max_log_entries":     "Calls in one `log:` limit, up to 2^20.",
	"limits.max_memory":          "Size of the state: at least 16 MiB, or a percentage of the machine's memory or a lower cgroup limit. See docs/sizing.md.",
	"limits.max_queue_bytes":     "Total size of the calls waiting at the leader: 1 MiB to 64 GiB.",
	"limits.max_queue_requests":  "Calls waiting at the leader, up to 2^24. More get `-BUSY`.",
	"limits.max_records_per_key": "Different algorithms and periods on one key, up to 65,536. Existing records are kept.",
	"limits.min_free_disk":       "Free space that a quorum needs to charge. At least 1 MiB.",
	"limits.request_timeout":     "Time within which every call is answered. At least 10 ms.",
	"limits.scripting":           "Run Lua scripts. The leader's setting applies.",

	"log":              "The log, which goes to standard error.",
	"log.format":       "The format of each line.",
	"log.level":        "The least severe messages to log.",
	"log.status_every": "How often to log the node's status, as JSON whatever the format and level: 1 s to 1 h. See docs/monitoring.md.",

	"node": "Each `[[node]]` is a member. Flags such as `--listen` override this node's entry, or define the node if the file lists " +
		"none.",
	"node.advertise":               "`HOST[:PORT]` that clients dial.",
	"node.data":                    "Data directory. Default: `limitd-data/<id>`.",
	"node.grpc":                    "Optional address for Envoy. See docs/envoy.md.",
	"node.http":                    "Optional address for HTTP and metrics. See docs/http.md.",
	"node.id":                      "Permanent name: letters, digits, `-` and `_`.",
	"node.peer":                    "Listen address for other nodes.",
	"node.peer_advertise":          "`HOST[:PORT]` that other nodes dial.",
	"node.redis_cluster":           "Optional address for clients in cluster mode. See examples/clients/README.md.",
	"node.redis_cluster_advertise": "`HOST[:PORT]` that clients in cluster mode dial, if not the advertised host and the port of `redis_cluster`.",
	"node.resp":                    "Listen address for clients. See docs/membership.md.",
	"node.sentinel":                "Optional address for Sentinel clients.",
	"node.sentinel_advertise":      "`HOST[:PORT]` that Sentinel clients dial, if not the advertised host and the port of `sentinel`.",
	"node.zone":                    "Optional zone: 1 to 63 letters, digits, dots, `-` and `_`. See docs/discovery.md.",

	"peers":                 "How the nodes find and trust each other. See docs/security.md.",
	"peers.allow_plaintext": "With peer TLS, also accept peers without credentials.",
	"peers.ca":              "CAs that verify other nodes.",
	"peers.cert":            "PEM certificate chain. Turns on peer TLS.",
	"peers.discover":        "Up to 64 names under which the node finds its cluster. It asks up to 64 of their addresses. See docs/discovery.md.",
	"peers.insecure":        "Allow peers beyond loopback without TLS. Anyone who reaches a peer port then controls the cluster.",
	"peers.key":             "The unencrypted key of `peers.cert`.",
	"peers.members":         "Up to 64 nodes, as in `--peers`. See docs/membership.md.",
	"peers.init_once":       "Start a cluster without `limitd cluster init`, if the prefix of `backup.to` has never had one. See docs/discovery.md.",
	"peers.secret_file":     "Cluster secrets, up to 64 KiB.",
	"peers.voters": "How many voters the leader keeps. 0 means 3 with `peers.discover`, and otherwise that every node votes. See " +
		"docs/discovery.md.",
	"peers.zones": "Up to 64 entries `ZONE=CIDR`, in which a node finds its zone. See docs/discovery.md.",

	"process": "How the process is scheduled and stopped.",
	"process.short_time_slices": "Ask Linux 6.12 or later for 100 µs time slices. This speeds up denials on a busy machine, at a small cost to other " +
		"programs.",
	"process.stop_timeout": "How long a stopping voter waits for a spare: 10 s to 1 h. In the last 8 s, it may give up its vote without one. The " +
		"systemd service sets 80 s with `LIMITD_STOP_TIMEOUT`. See docs/discovery.md.",

	"raft":            "Elections and the log. Use the same `heartbeat` on all nodes.",
	"raft.disk_stall": "The node exits if a write takes longer. At least 1 s.",
	"raft.election":   "How long a candidate waits for votes. At least `heartbeat`.",
	"raft.fast_failover": "Elect at once when the leader's process dies. `false` on any voter turns off this and `silence_timeout` for the cluster." +
		" See docs/failover.md.",
	"raft.heartbeat":       "Time without contact before an election, and the length of the read lease. At least 50 ms.",
	"raft.lease":           "How long a leader lasts without a quorum: 50 ms to `heartbeat`.",
	"raft.log_store":       "The log store, `wal` or `bolt`. Empty keeps that of the directory. See docs/sizing.md.",
	"raft.serial_sync":     "Make the leader sync an entry before it sends it to the followers. An admission then waits for two syncs instead of one.",
	"raft.silence_timeout": "Replace a leader that is silent for this long: 100 ms to 1 min. `\"off\"` on any voter turns it off for the cluster.",

	"resp":               "Bounds on the connections of Redis clients.",
	"resp.idle_timeout":  "Close connections that send nothing for this long, except those of subscribers and proxies. At least 1 s.",
	"resp.max_arg_bytes": "Size of an argument: 64 bytes to `max_request_bytes`.",
	"resp.max_args":      "Arguments of a command: 8 to 131,072. Server and connection commands take at most 1,024, and `WATCH` 10,000 keys.",
	"resp.max_buffers": "Buffers of all connections and Upstash requests: 1 MiB to 1 TiB, and at least twice the larger of `max_request_bytes` " +
		"and `output_buffer`. Subscriptions may take half as much again.",
	"resp.max_clients":        "Connections, up to 2^20. It is lowered to fit the limit on open files, as is `http.max_clients`. See docs/sizing.md.",
	"resp.max_clients_per_ip": "Connections from one address, up to 2^20.",
	"resp.max_pipeline":       "Commands processed at once, up to 2^20. The rest wait.",
	"resp.max_request_bytes":  "Size of a command or transaction: 1 KiB to 3 MiB. The default shrinks to half of a small `max_buffers`.",
	"resp.output_buffer":      "Unread replies at which a connection is paused: 64 KiB to 1 GiB.",
	"resp.sentinel_master":    "Master name for Sentinel clients, up to 64 characters.",
	"resp.write_timeout":      "Close connections that read no replies for this long. At least 10 ms.",

	"tls":           "TLS for clients. Each file has at most 4 MiB. See docs/security.md.",
	"tls.ca":        "CAs that verify the member at `--join`, if not the system's.",
	"tls.cert":      "PEM certificate chain. Turns on client TLS.",
	"tls.client_ca": "Require client certificates from these CAs.",
	"tls.key":       "The unencrypted key of `tls.cert`.",

	"user":                 "Each `[[user]]` is a login with its permissions. See docs/security.md.",
	"user.commands":        "The groups of commands that the user may run.",
	"user.durability":      "The durability of the user's calls, instead of `limits.durability`. See docs/durability.md.",
	"user.keys":            "Globs of the keys that the user may use. Default: all, unless `policies` is set.",
	"user.name":            "1 to 64 printable ASCII characters, without spaces.",
	"user.password":        "A password of up to 512 bytes.",
	"user.password_env":    "The name of a variable that holds a password.",
	"user.password_sha256": "The SHA-256 of a password in hex, instead of `password`.",
	"user.passwords":       "Up to 16 passwords, any of which is accepted.",
	"user.passwords_file":  "A file with up to 16 passwords, one per line.",
	"user.policies":        "Globs of the policies that the user may use. Default: all, unless `keys` is set.",

	"webhook":            "Each `[[webhook]]` receives the event feed. There can be 16, and every node needs the same ones. See docs/events.md.",
	"webhook.events":     "The types of event to send. Default: all.",
	"webhook.name":       "1 to 64 letters, digits, `-` and `_`. The webhook's position in the feed is stored under this name.",
	"webhook.policies":   "Up to 256 exact names of the policies whose events to send. Default: all.",
	"webhook.secret_env": "A variable with 1 to 4 secrets, separated by spaces. Each is `whsec_` and the base64 of 24 to 64 bytes.",
	"webhook.url":        "An HTTP or HTTPS address of up to 2,048 bytes.",
}
