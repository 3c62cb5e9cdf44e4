package client_test

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/client"
	"limitd/internal/service/admin"
	"limitd/internal/testutil/testnode"
	"limitd/resp"
)

// What the examples take for granted.
var (
	addrs  []string
	limits *client.Client
	ctx    = context.Background()
	mux    = http.NewServeMux()
)

type untilExit struct{ testing.TB }

func (untilExit) Cleanup(func()) {}

type readyNode struct{ admin.Admin }

func (readyNode) Status() admin.Status { return admin.Status{Ready: true} }

func TestMain(m *testing.M) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go resp.NewServer(resp.Config{}, testnode.New(untilExit{}, nil).Leader, readyNode{}).Serve(ln)
	addrs = []string{ln.Addr().String()}
	if limits, err = client.New(client.Options{Addrs: addrs, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute}); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func TestManualQuotesTheExamples(t *testing.T) {
	page, _ := os.ReadFile("../../docs/go-client.md")
	examples, _ := os.ReadFile("example_test.go")
	withBinary, _ := os.ReadFile("../../e2e/sdk_go_test.go")
	examples = append(examples, withBinary...)
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) == 0 {
		t.Fatal("the page has no Go code")
	}
	for _, block := range blocks {
		if !strings.Contains(strings.ReplaceAll(string(examples), "\n\t", "\n"), block[1]) {
			t.Errorf("no example runs:\n%s", block[1])
		}
	}
}
