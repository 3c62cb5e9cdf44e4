// Package s3test runs a real S3 server, SeaweedFS, on loopback. In front of it is a relay that can fail, and that
// also stands in for the endpoint from which an ECS task gets its role's credentials.
package s3test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
)

// The server's only bucket, and the key that may list, read, write and delete in it.
const (
	Bucket = "backups"
	KeyID  = "backup"
	Secret = "test-secret"
)

const identities = `{"identities": [{"name": "backup", "credentials": [{"accessKey": "` + KeyID + `", "secretKey": "` + Secret + `"}],
"actions": ["Read", "Write", "List"]}]}`

// Fault answers a request in the server's place. It may pass the request on to next.
type Fault func(w http.ResponseWriter, r *http.Request, next http.Handler)

// Server is a running server. It is the relay's handler, so a test can serve it in other namespaces too.
type Server struct {
	URL string // of the relay

	t     *testing.T
	files string // the bucket at SeaweedFS's own API, which needs no signature
	s3    http.Handler
	fault atomic.Pointer[Fault]
}

// Start runs a server until the test ends.
func Start(t *testing.T) *Server {
	dir, ports := t.TempDir(), framework.ReservePorts(t, 8)
	args := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=2048", "-volume.max=32",
		"-filer.localSocket=filer.sock", "-s3", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock",
		"-s3.config=" + framework.TempFile(t, "s3.json", identities),
	}
	for i, part := range []string{"s3", "filer", "master", "volume"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[i]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[4+i]))
		t.Cleanup(func() { os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, ports[4+i])) })
	}
	weed := framework.LaunchProgram(t, testenv.Program(t, "weed"), isolated, dir, "weed", args...)
	direct, ln := &url.URL{Scheme: "http", Host: framework.Addr(ports[0])}, nettest.Listen(t)
	s := &Server{URL: "http://" + ln.Addr().String(), t: t, files: "http://" + framework.Addr(ports[1]) + "/buckets/" + Bucket + "/"}
	s.s3 = httputil.NewSingleHostReverseProxy(direct)
	go http.Serve(ln, s)
	framework.Eventually(t, 2*time.Minute, "SeaweedFS starts", func() bool {
		status, _ := framework.Fetch(direct.String() + "/status")
		return status == http.StatusOK
	})
	s.Write("ready", "yes")               // this creates the bucket
	weed.AwaitLog("Registered Volume 2 ") // a new server holds up further writes for 15 s, until it adds that
	return s
}

// isolated keeps a process from this machine's own AWS settings, and from the metadata service.
var isolated = []string{
	"AWS_EC2_METADATA_DISABLED=true", "AWS_CONFIG_FILE=/dev/null", "AWS_SHARED_CREDENTIALS_FILE=/dev/null", "AWS_PROFILE=", "AWS_ENDPOINT_URL_S3=",
	"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_SESSION_TOKEN=", "AWS_WEB_IDENTITY_TOKEN_FILE=", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=",
	"AWS_REGION=us-east-1",
}

// KeyEnv returns the variables of a process that reaches the relay at a URL, with a static key.
func KeyEnv(relay string) []string {
	return slices.Concat(isolated, []string{"AWS_ENDPOINT_URL=" + relay, "AWS_ACCESS_KEY_ID=" + KeyID, "AWS_SECRET_ACCESS_KEY=" + Secret})
}

// RoleEnv is KeyEnv with a role. AWS's SDK requires that the URL is on loopback.
func RoleEnv(relay string) []string {
	return slices.Concat(isolated, []string{"AWS_ENDPOINT_URL=" + relay, "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + relay + "/role"})
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch fault := s.fault.Load(); {
	case r.URL.Path == "/role":
		json.NewEncoder(w).Encode(map[string]any{"AccessKeyId": KeyID, "SecretAccessKey": Secret, "Expiration": time.Now().Add(time.Hour)})
	case fault != nil && *fault != nil:
		(*fault)(w, r, s.s3)
	default:
		s.s3.ServeHTTP(w, r)
	}
}

// Fail gives all further requests to a fault. nil ends that.
func (s *Server) Fail(f Fault) { s.fault.Store(&f) }

// Refuse is the Fault of a missing permission.
func Refuse(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
	http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
}

// Hang is the Fault of a server that never answers.
func Hang(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// Write stores an object, whatever the fault.
func (s *Server) Write(key, content string) { s.file(http.MethodPut, key, content) }

// Read returns an object, whatever the fault.
func (s *Server) Read(key string) string { return string(s.file(http.MethodGet, key, "")) }

// Backups is Names for the backups alone. They are in the order of their times.
func (s *Server) Backups(prefix string) []string {
	return slices.DeleteFunc(s.Names(prefix), func(name string) bool { return !strings.HasSuffix(name, ".snapshot") })
}

// Names lists the objects under a prefix, whatever the fault.
func (s *Server) Names(prefix string) (names []string) {
	var page struct{ Entries []struct{ FullPath string } }
	json.Unmarshal(s.file(http.MethodGet, prefix+"/?limit=10000", ""), &page) // an empty prefix has no page
	for _, e := range page.Entries {
		names = append(names, filepath.Base(e.FullPath))
	}
	return names
}

func (s *Server) file(method, key, content string) []byte {
	q, _ := http.NewRequest(method, s.files+key, strings.NewReader(content))
	q.Header.Set("Accept", "application/json")
	reply, err := http.DefaultClient.Do(q)
	if err != nil {
		s.t.Error(err)
		return nil
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil || (reply.StatusCode >= 300 && reply.StatusCode != http.StatusNotFound) {
		s.t.Errorf("%s %s: %s, %s, %v", method, key, reply.Status, body, err)
	}
	return body
}
