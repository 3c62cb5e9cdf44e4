package config

import (
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"limitd/cluster"
)

// Setting is a key that can be set outside the file.
type Setting struct {
	Key   string // as in the file; node.* refers to this node's entry
	Flag  string // of `limitd serve`, or empty
	Usage string
}

// Flags lists the keys that have a flag. Every other key outside [[user]], [[node]] and
// [[webhook]] has only a variable, and needs no row. Lists are separated by commas.
var Flags = []Setting{
	{"node.resp", "listen", "`ADDRESS` for clients (default " + defaultRESP + ")"},
	{"node.peer", "peer-listen", "`ADDRESS` for other nodes (default " + defaultPeer + ")"},
	{"node.advertise", "advertise", "`HOST[:PORT]` at which clients reach this node; the listeners then default to all interfaces"},
	{"node.peer_advertise", "peer-advertise", "`HOST[:PORT]` at which other nodes reach this node (default: its entry in --peers, or the host of --advertise)"},
	{"peers.members", "peers", "`LIST` of all nodes, as [ID=]HOST[:PORT],...; bootstraps or joins their cluster"},
	{"peers.discover", "discover", "DNS `NAME[:PORT]` of the nodes; joins their cluster, or waits for \"limitd cluster init\""},
	{"peers.init_once", "init-once", "with --discover, start a cluster if the prefix of --backup-to has never had one"},
	{"backup.to", "backup-to", "upload backups to the `URL` s3://BUCKET/PREFIX (default: off)"},
	{"backup.every", "backup-every", "time between two backups: a `DURATION` from 10s to 1d (default 5m)"},
	{"backup.keep", "backup-keep", "remove backups after this `DURATION`; beyond a day, one a day is kept (default 7d)"},
	{"peers.voters", "voters", "keep `N` voters, and hold further nodes as spares (default: 3 with --discover, otherwise off)"},
	{"node.zone", "zone", "`NAME` of this node's zone; with --discover or --voters, the votes are spread over the zones"},
	{"peers.zones", "zones", "`LIST` of ZONE=CIDR,... in which the node finds its zone by its address, instead of --zone"},
	{"process.stop_timeout", "stop-timeout", "how long a stopping voter waits for a spare: a `DURATION` from 10s to 1h (default 20s)"},
	{"peers.secret_file", "cluster-secret-file", "`FILE` with the cluster secret; turns on mutual TLS between nodes"},
	{"peers.ca", "peer-ca", "CA `FILE` (PEM) that verifies other nodes"},
	{"peers.cert", "peer-cert", "certificate `FILE` (PEM) for mutual TLS between nodes"},
	{"peers.key", "peer-key", "private key `FILE` (PEM) of --peer-cert"},
	{"peers.allow_plaintext", "peer-allow-plaintext", "also accept nodes without TLS, while a cluster moves to TLS"},
	{"peers.insecure", "peer-insecure", "allow peer addresses beyond loopback without TLS"},
	{"node.http", "http-listen", "`ADDRESS` for HTTP (default: off)"},
	{"node.grpc", "grpc-listen", "`ADDRESS` for Envoy's rate limit service (default: off)"},
	{"node.redis_cluster", "redis-cluster-listen", "`ADDRESS` for clients in Redis Cluster mode (default: off)"},
	{"node.redis_cluster_advertise", "redis-cluster-advertise", "`HOST[:PORT]` at which clients reach that listener (default: the host of --advertise)"},
	{"node.sentinel", "sentinel-listen", "`ADDRESS` for Sentinel clients (default: off)"},
	{"node.sentinel_advertise", "sentinel-advertise", "`HOST[:PORT]` at which clients reach that listener (default: the host of --advertise)"},
	{"node.data", "data-dir", "data `DIRECTORY` (default " + defaultData + ")"},
	{"requirepass_file", "requirepass-file", "`FILE` whose first line is the default user's password"},
	{"passwords_file", "passwords-file", "`FILE` with the default user's passwords, one per line"},
	{"tls.cert", "tls-cert", "certificate `FILE` (PEM); turns on TLS for clients"},
	{"tls.key", "tls-key", "private key `FILE` (PEM) of --tls-cert"},
	{"tls.client_ca", "tls-client-ca", "require client certificates signed by a CA in `FILE`"},
	{"tls.ca", "tls-ca", "CA `FILE` that verifies the member at --join (default: the system's CAs)"},
	{"limits.durability", "durability", "`MODE` for users and policies that set none: sync, or async to answer before the commit (default sync)"},
	{"raft.log_store", "log-store", "log `STORE`, bolt or wal (default: the data directory's store, or " + cluster.NewStore + " in a new one)"},
	{"raft.silence_timeout", "silence-timeout", "replace a leader that is silent for this `DURATION`, 100ms to 1m; 0 turns it off (default 300ms)"},
	{"log.level", "log-level", "`LEVEL`: debug, info, warn or error (default info)"},
	{"log.status_every", "status-every", "log the node's status as a line of JSON every `DURATION`, 1s to 1h (default: off)"},
	{"log.format", "log-format", "`FORMAT`: text or json (default text)"},
}

// Variable returns the environment variable for a flag or key.
func Variable(name string) string {
	return "LIMITD_" + strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
}

// Variables returns the setting's variables. The last one that is set applies.
func (s Setting) Variables() (names []string) {
	if !strings.HasPrefix(s.Key, "node.") {
		names = append(names, Variable(s.Key))
	}
	if s.Flag != "" {
		names = append(names, Variable(s.Flag))
	}
	return slices.Compact(names)
}

// IsBool reports whether the setting's flag needs no value.
func (s Setting) IsBool() bool { return fields(&Config{}, &Node{})[s.Key].Kind() == reflect.Bool }

// Settings returns all settings, sorted by key.
func Settings() []Setting {
	all := slices.Clone(Flags)
	for key := range fields(&Config{}, &Node{}) {
		if !slices.ContainsFunc(Flags, func(s Setting) bool { return s.Key == key }) {
			all = append(all, Setting{Key: key})
		}
	}
	slices.SortFunc(all, func(a, b Setting) int { return strings.Compare(a.Key, b.Key) })
	return all
}

// Changed returns the keys, other than those of users and webhooks, whose values differ for a node.
func Changed(old Config, oldSelf Node, next Config, nextSelf Node) (keys []string) {
	was := fields(&old, &oldSelf)
	for key, v := range fields(&next, &nextSelf) {
		if !reflect.DeepEqual(v.Interface(), was[key].Interface()) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Revert returns next with the nodes of old, and with its values for some keys of [Changed].
func Revert(next, old Config, keys []string) Config {
	next.Nodes = old.Nodes
	to, from := fields(&next, &Node{}), fields(&old, &Node{})
	for _, key := range keys {
		to[key].Set(from[key])
	}
	return next
}

// fields maps keys to the fields that hold their values.
func fields(c *Config, self *Node) map[string]reflect.Value {
	all := map[string]reflect.Value{}
	var walk func(prefix string, table reflect.Value)
	walk = func(prefix string, table reflect.Value) {
		for f, v := range table.Fields() {
			switch name := f.Tag.Get("toml"); {
			case name == "" || name == "-", v.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			case v.Kind() == reflect.Struct && unitTypes[f.Type] == "":
				walk(prefix+name+".", v)
			default:
				all[prefix+name] = v
			}
		}
	}
	walk("", reflect.ValueOf(c).Elem())
	walk("node.", reflect.ValueOf(self).Elem())
	return all
}

func setField(field reflect.Value, text string) (err error) {
	switch p := field.Addr().Interface().(type) {
	case encoding.TextUnmarshaler:
		return p.UnmarshalText([]byte(text))
	case *string:
		*p = text
	case *[]string:
		*p = nil
		for item := range strings.SplitSeq(text, ",") {
			if item = strings.TrimSpace(item); item != "" {
				*p = append(*p, item)
			}
		}
	case *int:
		if *p, err = strconv.Atoi(text); err != nil {
			return fmt.Errorf("%.64q is not a whole number", text)
		}
	case *bool:
		if *p, err = strconv.ParseBool(text); err != nil {
			return fmt.Errorf("%.64q is not true or false", text)
		}
	default:
		return fmt.Errorf("can be set only in the file")
	}
	return nil
}
