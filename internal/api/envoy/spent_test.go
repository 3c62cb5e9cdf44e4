package envoy

import (
	"bytes"
	"strings"
	"testing"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
)

func TestReportsAfterEachRequestAreLimited(t *testing.T) {
	_, _, conn := start(t)
	admitted := 0
	for range 6 {
		if strings.HasPrefix(ask(t, conn, "spent", "user=a"), "OK") {
			admitted++
			ask(t, conn, "spent", "user=a,HITS=600")
		}
	}
	if admitted != 2 {
		t.Errorf("%d of 6 requests admitted, want 2", admitted)
	}
}

func TestSpentCostsAndLongValues(t *testing.T) {
	_, _, conn := start(t)
	long := strings.Repeat("x", 5000)
	for _, step := range [][2]string{
		{"user=a,HITS=5000", "OVER_LIMIT 0/1000 DAY"},
		{"user=a", "OVER_LIMIT 0/1000 DAY"},
		{"ip=1|ip=2", "OK 0/1 DAY|OK 0/1 DAY"},
		{"ip=1|user=b,HITS=300|team=b,HITS=400|ip=2,REFUND=1|ip=3", "OVER_LIMIT 0/1 DAY|OK 700/1000 DAY|OK 600/1000 DAY|OK 1/1 DAY|OK 1/1 DAY"},
		{"user=b,HITS=0|team=b,HITS=0|ip=2|ip=3", "OK 700/1000 DAY|OK 600/1000 DAY|OK 0/1 DAY|OK 0/1 DAY"},
		{"user=c,HITS=600|user=c,HITS=600", "OK 400/1000 DAY|OVER_LIMIT 0/1000 DAY"},
		{"user=c", "OVER_LIMIT 0/1000 DAY"},
		{"user=d,DAILY=50,HITS=60|team=d,DAILY=50,HITS=60|ip=d,DAILY=50,HITS=60", "OVER_LIMIT 0/50 DAY|OVER_LIMIT 0/50 DAY|OVER_LIMIT 50/50 DAY"},
		{"user=d,DAILY=50|team=d,DAILY=50", "OVER_LIMIT 0/50 DAY|OVER_LIMIT 0/50 DAY"},
		{"path=/%25" + long + "|name=" + long, "OK 0/1 DAY|OK 0/1 DAY"},
		{"path=//./%25" + long + "|name=" + strings.ToUpper(long), "OVER_LIMIT 0/1 DAY|OVER_LIMIT 0/1 DAY"},
	} {
		if got := ask(t, conn, "spent", step[0]); got != step[1] {
			t.Errorf("%.80s: got %s, want %s", step[0], got, step[1])
		}
	}
}

func TestBansHoldForEveryDescriptor(t *testing.T) {
	_, svc, conn := start(t)
	_, err := svc.Run(auth.Anyone, service.OverrideCall("spent", "forced", []policy.Attr{{Name: []byte("team"), Value: []byte("x")}}, []string{"0/1d"}, "1h"))
	must(t, err)
	for _, descriptor := range []string{"team=x", "team=x,DAILY=50", "team=x,REFUND=1", "team=x,HITS=0"} {
		if got := ask(t, conn, "spent", descriptor); got != "OVER_LIMIT 0/0 DAY" {
			t.Errorf("%s: got %s", descriptor, got)
		}
	}
}

// latin1 sends ~ as the byte 0xff and ^ as 0xfe, which Go's protobuf would refuse to encode.
type latin1 struct{ encoding.CodecV2 }

func (latin1) Marshal(v any) (mem.BufferSlice, error) {
	b, err := proto.Marshal(v.(proto.Message))
	b = bytes.ReplaceAll(bytes.ReplaceAll(b, []byte("~"), []byte{0xff}), []byte("^"), []byte{0xfe})
	return mem.BufferSlice{mem.SliceBuffer(b)}, err
}

func TestValuesThatAreNotUTF8AreLimited(t *testing.T) {
	_, _, conn := start(t)
	const ok, over = rls.RateLimitResponse_OK, rls.RateLimitResponse_OVER_LIMIT
	for _, step := range []struct {
		descriptors string
		want        rls.RateLimitResponse_Code
	}{{"ip=a~|ip=plain", ok}, {"ip=a~", over}, {"ip=plain", over}, {"ip=a^", ok}, {"name=~|path=/~", ok}, {"name=~", over}, {"path=/%ff", over}} {
		reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), request("spent", step.descriptors), grpc.ForceCodecV2(latin1{encoding.GetCodecV2("proto")}))
		if reply.GetOverallCode() != step.want {
			t.Errorf("%s: %v, %v", step.descriptors, reply, err)
		}
	}
}

func TestBansHoldForIgnoredEntries(t *testing.T) {
	_, svc, conn := start(t)
	_, err := svc.Ban(auth.Anyone, policy.AllPolicies, policy.Attr{Name: []byte("ip"), Value: []byte("203.0.113.0/24")}, "", "")
	must(t, err)
	for entries, want := range map[string]string{"ip=203.0.113.4": "OVER_LIMIT", "remote_address=203.0.113.4": "OVER_LIMIT", "remote_address=192.0.2.1": "OK", "remote_address=x": "OK"} {
		if got := ask(t, conn, imported, entries); got != want {
			t.Errorf("%s: got %s, want %s", entries, got, want)
		}
	}
}

func TestALongPathThatIsRefusedStaysSo(t *testing.T) {
	pad := strings.Repeat("/a", 1100)
	for _, fault := range []string{"/..", "/.", "/%zz"} {
		if normal, err := policy.NormalLowerPath(string(shorten(pad+fault+pad, "path:lower"))); err == nil {
			t.Errorf("a path with %s became %.40q", fault, normal)
		}
	}
}

func TestAnAmbiguousPathIsRefusedWithoutItsQueryToo(t *testing.T) {
	for _, target := range []string{`/api\login?a#`, "//u@h/api/login?a#", `/api\login?` + strings.Repeat("a", 5000) + "#"} {
		if normal, err := policy.NormalLowerPath(string(shorten(target, "path:lower"))); err == nil {
			t.Errorf("%.40s became %q", target, normal)
		}
	}
}
