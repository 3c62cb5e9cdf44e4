package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A refused login or certificate is no outage, so no fallback may hide it. A node delays the refusal of a
// password for longer than FallbackTimeout. The client therefore logs in itself, with a PING in front: once
// that is answered, the node is known to be alive, and a call that would fall back waits for the verdict.

// loginRetry is how often a node that has refused the password is asked again.
const loginRetry = time.Second

// firstContact is how long a new client with a password or TLS gives its first connection before it takes silence
// for an outage. A process that is busy starting can need longer than FallbackTimeout.
const firstContact = 1500 * time.Millisecond

// logins is what the client knows about its credentials.
type logins struct {
	refusal atomic.Pointer[error] // the last one, until the client is accepted

	untested func() context.Context // ends firstContact after its first call, or with tested
	tested   func()                 // a node has accepted the client, or refused its login
	dialing  atomic.Int32

	mu      sync.Mutex
	waiting map[chan struct{}]bool // each is closed with the verdict of a node that is alive
	refused map[string]refusedAt   // by address
}

type refusedAt struct {
	err error
	at  time.Time
}

func (l *logins) init(o *Options) {
	l.waiting, l.refused = map[chan struct{}]bool{}, map[string]refusedAt{}
	ctx, cancel := context.WithCancel(context.Background())
	l.tested = cancel
	l.untested = sync.OnceValue(func() context.Context {
		time.AfterFunc(min(firstContact, o.Timeout), cancel)
		return ctx
	})
	if o.Password == "" && o.TLS == nil {
		cancel()
	}
}

// refusalNow returns the refusal that stands, or nil.
func (l *logins) refusalNow() error {
	if err := l.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

// verdict is refusalNow, after the first contact and after a login that a live node has yet to answer.
func (l *logins) verdict(ctx context.Context) error {
	for l.untested().Err() == nil && l.dialing.Load() > 0 {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var next chan struct{}
	l.mu.Lock()
	for done := range l.waiting {
		next = done
	}
	l.mu.Unlock()
	if next != nil && l.refusalNow() == nil {
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return l.refusalNow()
}

// noteDial records a refused certificate during the first contact, when the call that dialled may have timed out.
func (l *logins) noteDial(addr string, err error) {
	if err == nil {
		l.tested()
	} else if tlsRefusal(err) && l.untested().Err() == nil {
		l.refusal.Store(new(fmt.Errorf("limitd: TLS with %s failed: %w", addr, err)))
	}
}

// noteReply is called when a node has run or refused a command. Without a password, that is the login.
func (l *logins) noteReply(o *Options, err *Error) {
	switch {
	case err != nil && err.Code == "NOAUTH":
		l.refusal.Store(new(error(err)))
	case l.refusal.Load() == nil:
	case o.Password == "" || tlsRefusal(l.refusalNow()):
		l.refusal.Store(nil)
	}
}

// recent returns a node's refusal unless it is time to ask again, which it then leaves to the caller.
func (l *logins) recent(addr string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	last, refused := l.refused[addr]
	if refused && time.Since(last.at) >= loginRetry {
		l.refused[addr] = refusedAt{last.err, time.Now()}
		return nil
	}
	return last.err
}

// login authenticates a new connection.
func (l *logins) login(conn net.Conn, o *Options, addr string) error {
	user := cmp.Or(o.Username, "default")
	conn.SetDeadline(time.Now().Add(o.AttemptTimeout))
	defer conn.SetDeadline(time.Time{})
	const request = "*1\r\n$4\r\nPING\r\n*3\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n"
	if _, err := fmt.Fprintf(conn, request, len(user), user, len(o.Password), o.Password); err != nil {
		return err
	}
	in := bufio.NewReader(conn)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if pong := string(line); !strings.HasPrefix(pong, "+") && !strings.HasPrefix(pong, "-NOAUTH") {
		return errorOfLine(pong)
	}
	done := make(chan struct{})
	l.mu.Lock()
	l.waiting[done] = true
	l.mu.Unlock()
	conn.SetDeadline(time.Now().Add(max(o.Timeout, 2*loginRetry)))
	line, err = in.ReadSlice('\n')

	l.mu.Lock()
	defer l.mu.Unlock()
	defer close(done)
	delete(l.waiting, done)
	switch {
	case err != nil:
	case line[0] == '+':
		delete(l.refused, addr)
		l.refusal.Store(nil)
	default:
		err = errorOfLine(string(line))
		if temporary, _ := classify(err, false); !temporary {
			l.refused[addr] = refusedAt{err, time.Now()}
			l.refusal.Store(&err)
			l.tested()
		}
	}
	return err
}

// greet makes a round trip without a login. It finds a port that requires TLS, whose reply go-redis would
// ignore, and a refused client certificate, which TLS 1.3 reports only after the handshake.
func greet(conn net.Conn, o *Options) error {
	conn.SetDeadline(time.Now().Add(o.AttemptTimeout))
	defer conn.SetDeadline(time.Time{})
	if _, err := io.WriteString(conn, "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadSlice('\n')
	if err == nil && (line[0] != '+' && line[0] != '-' || bytes.Contains(line, []byte("requires TLS"))) {
		return errorOfLine(string(line))
	}
	return err
}

func errorOfLine(line string) error {
	text, isError := strings.CutPrefix(strings.TrimSpace(line), "-")
	if !isError {
		return fmt.Errorf("unexpected reply %.64q", text)
	}
	code, message, _ := strings.Cut(text, " ")
	return &Error{code, message}
}

// tlsRefusal reports whether one side has refused the other's certificate, or does not speak TLS. It goes
// by the text, because go-redis strips the types off the errors of a new connection.
func tlsRefusal(err error) bool {
	if _, replied := errors.AsType[*Error](err); err == nil || replied {
		return false
	}
	return strings.Contains(err.Error(), "tls: ") || strings.Contains(err.Error(), "x509: ")
}
