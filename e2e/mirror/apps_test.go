//go:build mirror

package mirror

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/loadgen"
	"limitd/internal/testutil/testenv"
)

var applications = []string{"flask", "express"}

// instance is one process of an application.
type instance struct {
	*framework.Process
	url string
}

// startInstance starts an application whose handlers take 10 ms, like those of e2e/sick.
func startInstance(t *testing.T, application string, store endpoint) instance {
	addr := framework.ReserveAddr(t, 1)
	scheme := "redis"
	if store.ca != "" {
		scheme = "rediss"
	}
	env := []string{
		fmt.Sprintf("REDIS_URL=%s://default:%s@%s", scheme, password, store.addr), "WORK_MS=10", "PORT=" + framework.PortOf(addr),
		"SSL_CERT_FILE=" + store.ca, "NODE_EXTRA_CA_CERTS=" + store.ca,
	}
	framework.NeedNodeJS(t, "e2e/sick/apps")
	argv := []string{"node22", "express_quotas.ts"}
	if application == "flask" {
		argv = []string{"python3-limits", "-B", "-m", "flask", "--app", "flask_quotas", "run", "--host", "127.0.0.1", "--port", framework.PortOf(addr)}
	}
	in := instance{framework.LaunchProgram(t, testenv.Program(t, argv[0]), env, "../sick/apps", application, argv[1:]...), "http://" + addr}
	framework.AwaitHTTP(t, in.url+"/unlock/nobody", http.StatusOK, "")
	return in
}

type answer struct {
	status    int
	remaining string
}

var browser = &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// get makes a request, which must be admitted or denied.
func (in instance) get(path string) answer {
	response, err := browser.Get(in.url + path)
	if err != nil {
		in.T.Errorf("%s: %v", in.Name, err)
		return answer{}
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusTooManyRequests {
		in.T.Errorf("%s %s: %s\n%.500s", in.Name, path, response.Status, body)
	}
	return answer{response.StatusCode, response.Header.Get("X-RateLimit-Remaining")}
}

// service is three instances of an application behind a load balancer, with their users and control.
type service struct {
	t        *testing.T
	name     string
	control  instance
	requests atomic.Int64
	stop     func()
	seen     sync.Map // outcomes, such as "quota 429"

	serving   sync.RWMutex // read-locked during a request
	instances [3]instance
}

func startService(t *testing.T, application string, store, control endpoint) *service {
	s := &service{t: t, name: application, control: startInstance(t, application, control)}
	for i := range s.instances {
		s.instances[i] = startInstance(t, application, store)
	}
	return s
}

// redeploy replaces an instance, which first finishes its requests.
func (s *service) redeploy(i int, store endpoint) {
	fresh := startInstance(s.t, s.name, store)
	s.serving.Lock()
	defer s.serving.Unlock()
	s.instances[i].Kill()
	s.instances[i] = fresh
}

// startUsers starts groups of users. A group makes one request at a time, so the control sees the same order.
func (s *service) startUsers() {
	var groups loadgen.Group
	for group := range uint64(3) {
		random := rand.New(rand.NewPCG(1, group))
		kinds := []string{"minute", "minute", "minute", "quota", "quota", "quota", "quota", "login", "login", "login", "unlock"}
		groups.Loop(20*time.Millisecond, func(n int) {
			// New users keep arriving, so that some are near a limit at every step. Old ones return.
			user := n/30 + random.IntN(3)
			if n%4 == 0 {
				user = random.IntN(user + 1)
			}
			s.request(random.IntN(len(s.instances)), kinds[random.IntN(len(kinds))], fmt.Sprint(group, "-", user))
			if s.t.Failed() {
				groups.Cancel()
			}
		})
	}
	s.stop = groups.Stop
}

func (s *service) request(i int, kind, user string) {
	s.serving.RLock()
	defer s.serving.RUnlock()
	path := "/" + kind + "/" + user
	got, want := s.instances[i].get(path), s.control.get(path)
	if got != want && kind != "minute" { // a minute ends at another moment in the control
		s.t.Errorf("%s %s: %v, but %v in the control", s.name, path, got, want)
	}
	s.seen.Store(fmt.Sprint(kind, " ", got.status), true)
	s.requests.Add(1)
}

// awaitEveryOutcome waits until each limit has admitted and denied a further request, and a lockout is lifted.
func awaitEveryOutcome(t *testing.T, step string, services ...*service) {
	t.Helper()
	for _, s := range services {
		s.seen.Clear()
	}
	for _, s := range services {
		for _, outcome := range []string{"minute 200", "minute 429", "quota 200", "quota 429", "login 200", "login 429", "unlock 200"} {
			framework.Eventually(t, 2*time.Minute, step+": "+s.name+" "+outcome, func() bool {
				if t.Failed() {
					t.Fatal("the step was: ", step)
				}
				_, found := s.seen.Load(outcome)
				return found
			})
		}
	}
}
