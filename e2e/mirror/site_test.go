//go:build e2e || mirror

package mirror

import (
	"context"
	"crypto/tls"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/base/certs"
	"limitd/internal/cli/redisimport"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

func TestMain(m *testing.M) { framework.Main(m) }

const (
	password     = "both-stores-accept-this"
	redisServer  = "redis-server-8.8"
	valkeyServer = "valkey-server"

	storeKey = "limitd:mirror:store" // the report ignores keys with this prefix

	// restricted are the commands that ElastiCache does not offer.
	restricted = "BGREWRITEAOF BGSAVE CONFIG DEBUG MIGRATE MODULE PSYNC REPLICAOF SAVE SHUTDOWN SLAVEOF SYNC"
)

// dial returns a client that logs in, and never resends a command.
func dial(t *testing.T, addr string, secure *tls.Config) framework.Client {
	r := redis.NewClient(&redis.Options{Addr: addr, Password: password, TLSConfig: secure, MaxRetries: -1, DialerRetries: 1, ReadTimeout: 30 * time.Second})
	t.Cleanup(func() { r.Close() })
	return framework.Client{T: t, Client: r}
}

// endpoint is a Redis or a proxy. Only a Redis has a CA.
type endpoint struct {
	*framework.Process
	addr, ca string
	client   framework.Client
}

func (e endpoint) awaitReady() endpoint {
	framework.Eventually(e.T, time.Minute, e.Name+" answers", func() bool {
		if !e.Running() {
			e.T.Fatalf("%s has ended", e.Name)
		}
		return e.client.Exists(e.T.Context(), "ready").Err() == nil
	})
	return e
}

func startRedis(t *testing.T, program string) endpoint {
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("redis", time.Now().Add(time.Hour), "127.0.0.1")
	pool, err := certs.LoadPool(ca.CertFile)
	if err != nil {
		t.Fatal(err)
	}
	addr := framework.ReserveAddr(t, 1)
	args := []string{
		"--bind", "127.0.0.1", "--port", "0", "--save", "", "--requirepass", password, "--tls-port", framework.PortOf(addr),
		"--tls-cert-file", cert.CertFile, "--tls-key-file", cert.KeyFile, "--tls-auth-clients", "no",
	}
	for command := range strings.FieldsSeq(restricted) {
		args = append(args, "--rename-command", command, "")
	}
	process := framework.LaunchProgram(t, testenv.Program(t, program), nil, t.TempDir(), program, args...)
	return endpoint{process, addr, ca.CertFile, dial(t, addr, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})}.awaitReady()
}

// site has both stores. In each, storeKey has the store's name.
type site struct {
	t       *testing.T
	redis   endpoint
	cluster *framework.Cluster
	url     string // of Redis
	nodes   string // for --addr
}

func startSite(t *testing.T, program string, nodes int) *site {
	return startSiteWith(t, startRedis(t, program), nodes)
}

func startSiteWith(t *testing.T, old endpoint, nodes int) *site {
	s := &site{t: t, redis: old, cluster: framework.NewCluster(t, nodes, "requirepass = '"+password+"'")}
	var addrs []string
	for _, nd := range s.cluster.Nodes {
		nd.Client = dial(t, nd.Addr, nil)
		addrs = append(addrs, nd.Addr)
	}
	s.url = "rediss://" + s.redis.addr
	if old.ca == "" {
		s.url = "redis://" + old.addr
	}
	s.nodes = strings.Join(addrs, ",")
	s.cluster.StartAll()
	framework.Eventually(t, time.Minute, "the feature level", func() bool {
		leader := s.cluster.Leader().Client
		return leader.WritesEntry() == framework.ThisEntry && leader.Set(t.Context(), storeKey, "limitd", 0).Err() == nil
	})
	framework.WantReply(t, s.redis.client, "OK", "SET", storeKey, "redis")
	s.addDocumentedUser()
	return s
}

// addDocumentedUser creates the manual's user in Redis, with which the proxies and the commands log in.
func (s *site) addDocumentedUser() {
	line := regexp.MustCompile(`on %R.*`).FindString(framework.ReadText(s.t, "../../docs/mirror.md"))
	args := []any{"ACL", "SETUSER", "mirror", ">" + password}
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	framework.WantReply(s.t, s.redis.client, "OK", args...)
}

// launch starts a command of limitd that connects to both stores. The word URL stands for Redis.
func (s *site) launch(command string) *framework.Process {
	args := append(strings.Fields(strings.Replace(command, "URL", s.url, 1)), "--addr", s.nodes, "--source-cacert", s.redis.ca)
	env := []string{redisimport.EnvUser + "=mirror", redisimport.EnvPassword + "=" + password, "LIMITD_PASSWORD=" + password}
	return framework.LaunchProgram(s.t, framework.Binary, env, s.cluster.Dir, command, args...)
}

// try runs a command to its end.
func (s *site) try(command string) (output string, code int) {
	s.t.Helper()
	p := s.launch(command)
	code = p.Wait(time.Minute)
	output = p.Out.String()
	p.Out = &framework.Output{} // the caller reports it if it matters
	if strings.Contains(output, password) {
		s.t.Errorf("%s printed the password:\n%s", command, output)
	}
	return output, code
}

// run runs a command that must exit with the code.
func (s *site) run(want int, command string) string {
	s.t.Helper()
	output, code := s.try(command)
	if code != want {
		s.t.Fatalf("%s: exit code %d, want %d\n%s", command, code, want, output)
	}
	return output
}

// await repeats a command until it exits with the code and prints the text.
func (s *site) await(want int, text, command string) (output string) {
	s.t.Helper()
	var code int
	done := framework.Poll(90*time.Second, func() bool {
		time.Sleep(300 * time.Millisecond)
		output, code = s.try(command)
		return code == want && strings.Contains(output, text)
	})
	if !done {
		s.t.Fatalf("%s: exit code %d, want %d and %q\n%s", command, code, want, text, output)
	}
	return output
}

func (s *site) startProxy() endpoint {
	addr := framework.ReserveAddr(s.t, 1)
	return endpoint{s.launch("proxy --mirror URL --listen " + addr), addr, "", dial(s.t, addr, nil)}.awaitReady()
}

// awaitAnswering waits until the store answers through each of the proxies.
func awaitAnswering(t *testing.T, store string, proxies ...endpoint) {
	t.Helper()
	for _, p := range proxies {
		framework.Eventually(t, 10*time.Second, store+" answers", func() bool { return p.client.Get(t.Context(), storeKey).Val() == store })
	}
}

// count increments one key for each proxy until the test ends, and checks every result.
func count(t *testing.T, proxies ...endpoint) *framework.Counters {
	counters := &framework.Counters{T: t}
	t.Cleanup(counters.Stop)
	for _, p := range proxies {
		counters.Start(p.addr, func(n int64) error {
			time.Sleep(framework.Pace)
			got, err := p.client.Incr(context.Background(), "count:"+p.addr).Result()
			return framework.CompareCount(got, n, err)
		})
	}
	counters.AwaitProgress()
	return counters
}
