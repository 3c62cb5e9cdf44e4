package redisimport

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/certs"
	"limitd/internal/base/redisclient"
	"limitd/internal/client"
	"limitd/internal/proxy/mirror/board"
)

// The environment variables that supply what the URL lacks.
const (
	EnvUser     = "LIMITD_SOURCE_USER"
	EnvPassword = "LIMITD_SOURCE_PASSWORD"
)

// Source is a Redis server, or any node of a Redis Cluster.
type Source struct {
	DB int

	addr, user, password string
	tls                  *tls.Config
}

// TLSFiles are PEM files for a rediss:// URL.
type TLSFiles struct{ CA, Cert, Key string }

// errURL quotes nothing, because any part of a malformed URL may be a password.
var errURL = errors.New("invalid source: expected a redis:// or rediss:// URL with a host, an optional port and database number, and no query; percent-encode special characters in a password")

// ParseSource reads a URL.
func ParseSource(text string, files TLSFiles) (s Source, err error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Hostname() == "" || strings.ContainsAny(text, "?#") {
		return s, errURL
	}
	if s.DB, err = strconv.Atoi(cmp.Or(strings.Trim(u.Path, "/"), "0")); err != nil || s.DB < 0 {
		return s, errURL
	}
	s.addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379"))
	user := u.User.Username()
	password, given := u.User.Password()
	if !given && os.Getenv(EnvPassword) == "" {
		user, password = "", user // as in redis-cli
	}
	s.user, s.password = cmp.Or(user, os.Getenv(EnvUser)), cmp.Or(password, os.Getenv(EnvPassword))
	if u.Scheme == "rediss" {
		s.tls, err = files.config(u.Hostname())
	} else if files != (TLSFiles{}) {
		err = errors.New("--source-cacert, --source-cert and --source-key need a rediss:// URL")
	}
	return s, err
}

// config expects the URL's host in the certificate of every node, because a cluster may
// announce bare addresses.
func (f TLSFiles) config(host string) (config *tls.Config, err error) {
	config = &tls.Config{ServerName: host}
	if (f.Cert == "") != (f.Key == "") {
		return nil, errors.New("--source-cert and --source-key must be given together")
	}
	if f.CA != "" {
		if config.RootCAs, err = certs.LoadPool(f.CA); err != nil {
			return nil, err
		}
	}
	if f.Cert != "" {
		config.Certificates = make([]tls.Certificate, 1)
		config.Certificates[0], err = certs.LoadPair(f.Cert, f.Key)
	}
	return config, err
}

// Addr returns the host and port.
func (s Source) Addr() string { return s.addr }

// Dial opens a connection, with TLS if the URL asks for it, and does not log in.
func (s Source) Dial(ctx context.Context) (net.Conn, error) { return client.Dial(ctx, s.addr, s.tls) }

// CheckScheme returns a board.ErrScheme if a server that gave no reply answers with TLS in place of none, or the
// reverse. It sends no password.
func (s Source) CheckScheme(ctx context.Context, failure error) error {
	if errors.As(failure, new(redis.Error)) || errors.As(failure, new(*tls.CertificateVerificationError)) || errors.Is(failure, board.ErrUnsupported) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	conn, err := client.Dial(ctx, s.addr, nil)
	if err != nil {
		return nil
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	if s.tls == nil {
		host, _, _ := net.SplitHostPort(s.addr)
		// With no authority to trust, the handshake ends as soon as the server has shown a certificate.
		err := tls.Client(conn, &tls.Config{ServerName: host, RootCAs: x509.NewCertPool()}).Handshake()
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			return fmt.Errorf("%w: the server needs TLS, so write rediss://", board.ErrScheme)
		}
		return nil
	}
	io.WriteString(conn, "PING\r\n")
	reply, _ := bufio.NewReader(conn).ReadSlice('\n')
	if bytes.HasPrefix(reply, []byte("+PONG")) || bytes.HasPrefix(reply, []byte("-NOAUTH")) {
		return fmt.Errorf("%w: the server accepts connections without TLS, so write redis:// (%v)", board.ErrScheme, failure)
	}
	return nil
}

// Connect returns a client that logs in, selects the URL's database and honours the deadlines of
// contexts. It sends a command again once if the connection breaks.
func (s Source) Connect() *redisclient.Client { return s.connect(s.addr) }

func (s Source) connect(addr string) *redisclient.Client {
	return redisclient.New(redisclient.Options{
		Addr: addr, Username: s.user, Password: s.password, DB: s.DB,
		Dialer:     func(ctx context.Context, _, addr string) (net.Conn, error) { return client.Dial(ctx, addr, s.tls) },
		MaxRetries: 1, ReadTimeout: 30 * time.Second,
		ContextTimeoutEnabled: true,
	})
}

// master is a node that holds keys.
type master struct{ addr, slots string }

// masters returns the source itself, or the masters of its cluster.
func (s Source) masters(ctx context.Context) ([]master, error) {
	r := s.connect(s.addr)
	defer r.Close()
	if err := r.Ping(ctx).Err(); err != nil {
		if s.password != "" && redis.HasErrorPrefix(err, "unknown command") { // the reply quotes the arguments
			err = errors.New("the server has no AUTH command")
		}
		return nil, sourceError(s.addr, cmp.Or(s.CheckScheme(ctx, err), err))
	}
	// Every user may send HELLO, but servers before Redis 6 do not know it.
	hello, _ := r.Do(ctx, "HELLO", 2).Slice()
	if slices.Contains(itemsOf(hello), "standalone") {
		return []master{{addr: s.addr}}, nil
	}
	if slices.Contains(itemsOf(hello), "sentinel") {
		return nil, fmt.Errorf("source %s is a Sentinel; give the address of its master", s.addr)
	}
	// Servers before Redis 7 have no CLUSTER SHARDS.
	ranges, err := r.ClusterSlots(ctx).Result()
	if hello == nil && err != nil && strings.HasPrefix(err.Error(), "ERR") {
		return []master{{addr: s.addr}}, nil
	}
	if err != nil {
		return nil, sourceError(s.addr, err)
	}
	slices.SortFunc(ranges, func(a, b redis.ClusterSlot) int { return a.Start - b.Start })
	slots := map[string]string{}
	for _, each := range ranges {
		host, port, _ := net.SplitHostPort(each.Nodes[0].Addr)
		if host == "" { // the node does not know its own address
			host, _, _ = net.SplitHostPort(s.addr)
		}
		slots[net.JoinHostPort(host, port)] += fmt.Sprintf("%d-%d ", each.Start, each.End)
	}
	var masters []master
	for _, addr := range slices.Sorted(maps.Keys(slots)) {
		masters = append(masters, master{addr, slots[addr]})
	}
	return masters, nil
}
