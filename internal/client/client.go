// Package client sends single commands to a node, without retries.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/certs"
	"limitd/internal/base/osutil"
	"limitd/internal/base/redisclient"
)

// Timeout suits any command that a node answers within its request_timeout.
const Timeout = 10 * time.Second

// The environment variables that supply missing settings.
const (
	EnvAddr         = "LIMITD_ADDR"
	EnvPasswordFile = "LIMITD_PASSWORD_FILE"
	EnvUser         = "LIMITD_USER"
	EnvPassword     = "LIMITD_PASSWORD"
)

// ErrConnect means that no connection was made, so the command was not sent.
var ErrConnect = errors.New("cannot connect")

// defaultAddrs are where `limitd serve` and the nodes of `limitd local` listen. Tests replace it.
var defaultAddrs = "127.0.0.1:6380,127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383"

const (
	dialTimeout  = 5 * time.Second
	probeTimeout = 2 * time.Second // for a node to answer, if there is another to try
)

// Client holds the addresses of nodes and the credentials for them. Empty fields are taken
// from the environment.
type Client struct {
	Addr                         string // host:port or URLs, separated by commas; may hold passwords, see [Hosts]
	User, Password, PasswordFile string

	TLS               bool   // implied by the fields below
	CACert, Cert, Key string // PEM files
	SNI               string // the name to verify, if it is not the address's
	OwnName           bool   // the address's name is accepted besides SNI, as each shard may have its own

	// AnyState uses the first node that answers, even without a leader, for a question about that node.
	AnyState bool
	// InConflict allows a choice among several addresses while the cluster has two histories.
	InConflict bool

	host string // see At
	name string // see endpoint

	preferred *endpoint // see Settle
}

// Settle returns a client that first tries the node that it would choose now. A series of calls then
// waits only once for a silent node.
func (c Client) Settle(ctx context.Context) (Client, error) {
	err := c.withSession(ctx, func(s *session) error {
		c.preferred = &s.endpoint
		return nil
	})
	return c, err
}

// Call sends one command and returns its reply. It moves to the next address only if the
// command has certainly not run, because a repeated call could be charged twice.
func (c Client) Call(ctx context.Context, timeout time.Duration, args ...any) (reply any, err error) {
	err = c.withSession(ctx, func(s *session) (err error) {
		reply, err = s.call(ctx, timeout, args...)
		return err
	})
	return reply, err
}

// session is one connection. It is never reopened.
type session struct {
	endpoint
	conn  net.Conn
	redis *redisclient.Client

	kept     bool // a Conn closes it
	loggedIn bool
	loginErr error // the library closes the connection after it, so later calls repeat it
}

func dial(ctx context.Context, e endpoint, config *tls.Config) (*session, error) {
	var secure *tls.Config
	if e.tls {
		secure = config.Clone()
		if host, _, _ := net.SplitHostPort(e.host); e.ownName {
			secure = certs.AlsoAccept(secure, cmp.Or(e.name, host))
		}
		secure.ServerName = cmp.Or(secure.ServerName, e.name)
	}
	conn, err := Dial(ctx, e.host, secure)
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		err = errors.New("the port does not use TLS")
	case errors.As(err, new(x509.UnknownAuthorityError)):
		err = errors.New("its certificate is signed by an unknown authority: pass --cacert, or --tls-ca to serve")
	case errors.As(err, new(x509.HostnameError)):
		err = fmt.Errorf("%v; to expect another name, pass --sni or set LIMITD_SNI", err)
	case errors.Is(err, context.DeadlineExceeded):
		err = errors.New("timed out")
	}
	if err != nil {
		return nil, fmt.Errorf("%w to %s: %w", ErrConnect, e.host, osutil.Cause(err))
	}
	s := &session{endpoint: e, conn: conn}
	s.redis = redisclient.New(redisclient.Options{
		Addr:         e.host,
		Dialer:       func(context.Context, string, string) (net.Conn, error) { return &firstReply{Conn: conn}, nil },
		Username:     e.user,
		Password:     e.password,
		DB:           e.db,
		MaxRetries:   -1,
		ReadTimeout:  -1,
		WriteTimeout: -1,
		OnConnect:    func() { s.loggedIn = true },
	})
	return s, nil
}

func (s *session) close() {
	s.redis.Close()
	s.conn.Close()
}

func (s *session) call(ctx context.Context, timeout time.Duration, args ...any) (any, error) {
	if s.loginErr != nil {
		return nil, s.loginErr
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { s.conn.Close() })() // reads ignore ctx
	reply, err := s.redis.Do(ctx, args...).Result()
	if err != nil && err != redis.Nil {
		err = describe(ctx, s.host, err)
		if !s.loggedIn {
			s.loginErr = err
		}
		return nil, err
	}
	return reply, nil
}

// ErrorReply returns the node's error reply, if that is what caused err.
func ErrorReply(err error) (reply string, ok bool) {
	var e redis.Error
	if !errors.As(err, &e) {
		return "", false
	}
	return e.Error(), true
}

// describe rewords the errors of the network and of the client library.
func describe(ctx context.Context, addr string, err error) error {
	if refusal, ok := errors.AsType[wrongPassword](err); ok {
		err = refusal.reply
	}
	reply, replied := ErrorReply(err)
	var op *net.OpError
	switch {
	case strings.HasPrefix(reply, "NOAUTH"):
		return fmt.Errorf("%s: %w Set %s (and %s for a named user), or pass --password", addr, err, EnvPassword, EnvUser)
	case errors.Is(err, errNeedsTLS):
		return fmt.Errorf("%w to %s: %w", ErrConnect, addr, errNeedsTLS)
	case replied:
		return fmt.Errorf("%s: %w", addr, err)
	case errors.As(err, &op) && op.Op == "remote error": // a TLS alert
		return fmt.Errorf("%s: %w: check the client certificate (--cert and --key)", addr, op.Err)
	case ctx.Err() == context.Canceled:
		return fmt.Errorf("%s: interrupted", addr)
	case ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%s: timed out waiting for a reply", addr)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%s: connection closed before a reply arrived", addr)
	case op != nil:
		return fmt.Errorf("%s: %w", addr, osutil.Cause(err))
	}
	return fmt.Errorf("%s: invalid reply; check that this is the client address of a limitd node", addr)
}

var errNeedsTLS = errors.New("the port requires TLS: pass --tls or --cacert, or use a rediss:// URL")

// errorReply is a node's error reply that the library has not parsed.
type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

// wrongPassword hides a reply from the library, which would otherwise try again with AUTH. A node
// delays each refusal by up to a second, so two of them would look like a timeout.
type wrongPassword struct{ reply errorReply }

func (e wrongPassword) Error() string { return string(e.reply) }

// firstReply recognizes the refusals of a TLS port and of a password. The library would ignore them as replies to HELLO.
type firstReply struct {
	net.Conn
	seen bool
}

func (c *firstReply) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.seen && bytes.HasPrefix(p[:n], []byte("-ERR this port requires TLS")) {
		return 0, errNeedsTLS
	}
	if line, _, whole := bytes.Cut(p[:n], []byte("\r\n")); !c.seen && whole && bytes.HasPrefix(line, []byte("-WRONGPASS")) {
		return 0, wrongPassword{errorReply(line[1:])}
	}
	c.seen = true
	return n, err
}
