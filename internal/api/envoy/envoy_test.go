package envoy

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	types "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"limitd/internal/api/envoyconf"
	"limitd/internal/api/rateheader"
	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
)

const imported = "my/domain"

const native = `
[policy.llm]
attributes = { ip = "ip" }
rule = [{ name = "tokens", by = "ip", limits = "fixed:100/10m", charge = "force" }]
[policy.permits]
rule = [{ name = "slots", limits = "concurrent:1" }]
[policy.watched]
rule = [{ name = "fast", mode = "flag", limits = "1/1h" }, { name = "all", limits = "2/1h" }]
[policy.spent]
attributes = { path = "path", name = "lower" }
rule = [
  { name = "tokens", by = "user", missing = "skip", limits = "fixed:1000/1d", charge = "always" },
  { name = "forced", by = "team", missing = "skip", limits = "fixed:1000/1d", charge = "force" },
  { name = "once", by = "ip|path|name", missing = "skip", limits = "fixed:1/1d" },
]`

var must = testenv.Must

// start serves a follower with the native policy and the import of testdata/tree.yaml.
func start(t *testing.T) (*testnode.Cluster, *service.Service, *grpc.ClientConn) {
	text, unread := os.ReadFile("testdata/tree.yaml")
	domains, invalid := envoyconf.Read(text)
	document, _, err := envoyconf.Convert(domains)
	must(t, cmp.Or(unread, invalid, err))
	c := testnode.New(t, nil)
	svc := service.New(service.Config{}, c.Follower, nil)
	_, err = svc.SetPolicies(auth.Anyone, append(document, native...), service.AnyVersion, "")
	must(t, err)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := New(Config{Service: svc, Dialects: rateheader.Draft10, Ready: func() error {
		if c.Down.Load() {
			return errors.New("no quorum")
		}
		return nil
	}})
	go s.Serve(ln)
	t.Cleanup(func() { s.Drain(0) })
	return c, svc, dial(t, ln.Addr().String())
}

func dial(t *testing.T, addr string) *grpc.ClientConn {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// request reads descriptors such as "a=1,b=2|c=3". Keys in upper case are options.
func request(domain, text string) *rls.RateLimitRequest {
	q := &rls.RateLimitRequest{Domain: domain}
	for entries := range strings.SplitSeq(text, "|") {
		d := &common.RateLimitDescriptor{}
		for entry := range strings.SplitSeq(entries, ",") {
			key, value, _ := strings.Cut(entry, "=")
			switch n, _ := strconv.ParseUint(value, 10, 64); key {
			case "ALL":
				q.HitsAddend = uint32(n)
			case "HITS", "REFUND":
				d.HitsAddend, d.IsNegativeHits = wrapperspb.UInt64(n), key == "REFUND"
			case "DAILY":
				d.Limit = &common.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: uint32(n), Unit: types.RateLimitUnit_DAY}
			default:
				d.Entries = append(d.Entries, &common.RateLimitDescriptor_Entry{Key: key, Value: value})
			}
		}
		q.Descriptors = append(q.Descriptors, d)
	}
	return q
}

// ask returns each status as "CODE remaining/limit UNIT", or the error's code.
func ask(t *testing.T, conn *grpc.ClientConn, domain, text string, md ...string) string {
	reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(metadata.AppendToOutgoingContext(t.Context(), md...), request(domain, text))
	if err != nil {
		return status.Code(err).String()
	}
	var all []string
	overall := rls.RateLimitResponse_OK
	for _, s := range reply.Statuses {
		line := fmt.Sprintf("%v %d/%d %v", s.Code, s.LimitRemaining, s.CurrentLimit.GetRequestsPerUnit(), s.CurrentLimit.GetUnit())
		all, overall = append(all, strings.TrimSuffix(strings.TrimSuffix(line, "/0 UNKNOWN"), " 0")), max(overall, s.Code)
	}
	if reply.OverallCode != overall {
		t.Errorf("%s: overall %v for %v", text, reply.OverallCode, all)
	}
	return strings.Join(all, "|")
}

// script has a request, limitd's answer, and that of envoyproxy/ratelimit if it differs.
var script = [][3]string{
	{"a=1", "OK 1/2 YEAR"},
	{"a=1|a=1,b=1|b=1,a=1|a=1,b=1,c=1", "OK 0/2 YEAR|OK 2/3 MONTH|OK|OK"},
	{"a=1,HITS=0", "OVER_LIMIT 0/2 YEAR", "OK 0/2 YEAR"},
	{"a=1|a=2", "OVER_LIMIT 0/2 YEAR|OK 2/2 YEAR", "OVER_LIMIT 0/2 YEAR|OK 1/2 YEAR"},
	{"a=2,HITS=0", "OK 2/2 YEAR", "OK 1/2 YEAR"},
	{"a=1,a=x,ALL=3|a=xyz,HITS=2", "OK 1/4 WEEK|OK 3/5 DAY"},
	{"a=x|a=x,b=1", "OK|OK"}, // no backtracking
	{"a=x,b=y1|a=x,b=y2", "OK 6/7 DAY|OK 5/7 DAY"},
	{`a=10.0.0.0/8|a=@[q]?\|a=`, "OK 7/8 DAY|OK 8/9 DAY|OK 1/2 YEAR"},
	{"a=free", "OK", "OK 4294967295"},
	{"a=banned", "OVER_LIMIT 0/0 DAY"},
	{"descriptor=a|descriptor=|odd key.net=1", "OK 9/10 DAY|OK 9/10 DAY|OK 10/11 DAY"},
	{"shadow=1,HITS=5", "OK", "OK 0/1 DAY"},
	{"user=1|vip=1", "OK|OK 12/13 DAY"},
	{"staff=1|user=1", "OK|OK", "OK 4294967295|OK"},
	{"user=1", "OK 11/12 DAY"},
	{"b=20|b=35|b=36|b=default", "OK 19/20 DAY|OK 34/35 DAY|OK 13/14 DAY|OK 14/15 DAY"},
	{"z=1,DAILY=1|z=2,DAILY=1|a=3,DAILY=50", "OK 0/1 DAY|OK 0/1 DAY|OK 49/50 DAY"},
	{"z=1,DAILY=1", "OVER_LIMIT 0/1 DAY"},
	{"a=" + strings.Repeat("x", 70000), "OK 4/5 DAY"},
}

func TestImportedTree(t *testing.T) {
	_, _, conn := start(t)
	for _, step := range script {
		if got := ask(t, conn, imported, step[0]); got != step[1] {
			t.Errorf("%.80s: got %s, want %s", step[0], got, step[1])
		}
	}
}

func TestCostsAndErrors(t *testing.T) {
	_, _, conn := start(t)
	for _, step := range [][3]string{
		{imported, "a=1,HITS=2|a=1", "OK 2/2 YEAR|OVER_LIMIT 0/2 YEAR"},
		{imported, "a=1,HITS=18446744073709551615", "OVER_LIMIT 2/2 YEAR"},
		{imported, "a=1,HITS=2", "OK 0/2 YEAR"},
		{imported, "a=1,REFUND=1", "OK 1/2 YEAR"},
		{imported, strings.Repeat("a=1|", 32), "InvalidArgument"},
		{imported, strings.Repeat("a=1,", 63), "InvalidArgument"},
		{imported, strings.Repeat("a", maxMessageBytes), "ResourceExhausted"},
		{"", "a=1", "InvalidArgument"},
		{"unknown", "a=1|b=1", "OK|OK"},
		{"permits", "a=1", "FailedPrecondition"},
		{"llm", "ip=nowhere", "InvalidArgument"},
		{"llm", "ip=::1,HITS=0", "OK 100/100 MINUTE"},
		{"llm", "ip=::1,HITS=500", "OK 0/100 MINUTE"},
	} {
		if got := ask(t, conn, step[0], step[1]); got != step[2] {
			t.Errorf("%.80s: got %s, want %s", step[1], got, step[2])
		}
	}
	reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), request("llm", "ip=::2,HITS=0"))
	must(t, err)
	if s, h := reply.Statuses[0], reply.ResponseHeadersToAdd; len(h) != 3 || h[0].Key != "Retry-After" || h[0].Value != "600" ||
		s.DurationUntilReset.Seconds != 600 || s.CurrentLimit.UnitMultiplier.GetValue() != 10 {
		t.Errorf("denial: %v", reply)
	}
}

func TestLoginHealthAndReflection(t *testing.T) {
	c, svc, conn := start(t)
	svc.Users.Failures.Pause = func(time.Duration) {}
	svc.Users.Replace([]auth.User{{Name: "envoy", Password: sha256.Sum256([]byte("pw")), May: auth.MayLimit, Policies: []string{"llm"}}})
	const login = "Bearer envoy:pw"
	for _, tc := range [][3]string{{"", "llm", "Unauthenticated"}, {"Bearer envoy:no", "llm", "Unauthenticated"}, {login, imported, "PermissionDenied"}, {login, "llm", "OK 99/100 MINUTE"}} {
		if got := ask(t, conn, tc[1], "ip=::1", "authorization", tc[0]); got != tc[2] {
			t.Errorf("%q: got %s", tc, got)
		}
	}
	for header, want := range map[string]codes.Code{"": codes.Unauthenticated, login: codes.OK} {
		stream, err := reflectionpb.NewServerReflectionClient(conn).ServerReflectionInfo(metadata.AppendToOutgoingContext(t.Context(), "authorization", header))
		must(t, err)
		stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}})
		if reply, err := stream.Recv(); status.Code(err) != want || err == nil && !strings.Contains(reply.String(), "RateLimitService") {
			t.Errorf("reflection with %q: %v, %v", header, reply, err)
		}
	}
	watch, err := healthpb.NewHealthClient(conn).Watch(t.Context(), &healthpb.HealthCheckRequest{})
	must(t, err)
	if reply, err := watch.Recv(); reply.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("health: %v, %v", reply, err)
	}
	c.Down.Store(true)
	if reply, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{}); reply.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("health without a quorum: %v, %v", reply, err)
	}
	if got := ask(t, conn, "llm", "ip=::1", "authorization", login); got != "Unavailable" {
		t.Errorf("without a quorum: %s", got)
	}
}
