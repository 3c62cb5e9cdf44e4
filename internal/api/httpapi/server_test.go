package httpapi

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/testutil/nettest"
)

func start(t *testing.T, cfg Config) (s *Server, addr string) {
	ln := nettest.Listen(t)
	cfg.Log = slog.New(slog.DiscardHandler)
	cfg.Metrics = func(w http.ResponseWriter, _ *http.Request, _ *auth.User) { io.WriteString(w, "samples") }
	s = New(cfg)
	go s.Serve(ln)
	t.Cleanup(func() { s.Drain(0) })
	return s, ln.Addr().String()
}

func TestRoutes(t *testing.T) {
	password := sha256.Sum256([]byte("pw"))
	svc := service.New(service.Config{Users: []auth.User{
		{Name: "default", Password: password, May: auth.MayAll},
		{Name: "monitor", Password: password, May: auth.MayRead},
		{Name: "app", Password: password, May: auth.MayLimit},
	}}, nil, nil)
	var delays atomic.Int32
	svc.Users.Failures.Pause = func(time.Duration) { delays.Add(1) }
	s, addr := start(t, Config{Service: svc, Ready: func() error { return errors.New("no leader") }})
	for _, tc := range []struct {
		method, login, path string
		status              int
		body                string
	}{
		{"GET", "", "/healthz", 200, "ok"},
		{"HEAD", "", "/healthz", 200, ""},
		{"POST", "", "/healthz", 405, ""},
		{"GET", "", "/readyz", 503, "not ready: no leader"},
		{"GET", "", "/metrics", 401, "password"},
		{"GET", "monitor:wrong@", "/metrics", 401, "password"},
		{"GET", "app:pw@", "/metrics", 403, "permissions"},
		{"GET", "monitor:pw@", "/metrics", 200, "samples"},
		{"GET", ":pw@", "/metrics", 200, "samples"},
		{"GET", "", "/debug/pprof/", 404, ""},
		{"GET", "", "/healthz?" + strings.Repeat("x", maxHeaderBytes+16<<10), 431, ""},
	} {
		req, _ := http.NewRequest(tc.method, "http://"+tc.login+addr+tc.path, nil)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatalf("%.200v", err)
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != tc.status || !strings.Contains(string(body), tc.body) {
			t.Errorf("%s %s%.20s: %d %q", tc.method, tc.login, tc.path, res.StatusCode, body)
		}
	}
	for header, want := range map[string]int{"Bearer monitor:pw": 200, "bearer pw": 200, "Bearer app:pw": 403, "Bearer wrong": 401, "Basic !": 401} {
		w, req := httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil)
		req.Header.Set("Authorization", header)
		if s.routes().ServeHTTP(w, req); w.Code != want {
			t.Errorf("%s: %d", header, w.Code)
		}
	}
	if delays.Load() != 2 {
		t.Errorf("%d delays for two wrong passwords", delays.Load())
	}
}

func TestConnectionLimit(t *testing.T) {
	svc := service.New(service.Config{}, nil, nil)
	s, addr := start(t, Config{Service: svc, MaxConns: 1})
	connect := func(want bool) net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(c, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if line, err := bufio.NewReader(c).ReadString('\n'); strings.Contains(line, "200 OK") != want {
			t.Fatalf("got %q, %v; want served=%v", line, err, want)
		}
		return c
	}
	first := connect(true)
	connect(false).Close()
	first.Close()
	for end := time.Now().Add(time.Minute); s.Connections() > 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	connect(true).Close()
	if n := svc.Metrics.Rejected.Load(); n != 1 {
		t.Errorf("%d connections counted as rejected", n)
	}
}

func TestPoolsLeaveRoomForAHealthCheck(t *testing.T) {
	const limit = 32
	s, addr := start(t, Config{Service: service.New(service.Config{}, nil, nil), MaxConns: limit})
	for i := range 2 * limit {
		pool := &http.Client{Transport: &http.Transport{}}
		defer pool.CloseIdleConnections()
		r, err := pool.Get("http://" + addr + "/healthz")
		if err != nil {
			t.Fatalf("client %d: %v", i, err)
		}
		io.Copy(io.Discard, r.Body)
		r.Body.Close()
		for deadline := time.Now().Add(10 * time.Second); s.Connections() >= limit; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("idle connections have taken every place")
			}
		}
	}
}
