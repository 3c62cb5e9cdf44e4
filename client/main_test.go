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
	"limitd/client/internal/testserver"
)

// What the examples take for granted.
var (
	addrs  []string
	limits *client.Client
	ctx    = context.Background()
	mux    = http.NewServeMux()
)

func TestMain(m *testing.M) {
	server, err := testserver.Shared()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Stop()
	cluster, err := server.NewCluster(testserver.Config{})
	if err != nil {
		log.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go cluster.Serve(ln)
	addrs = []string{ln.Addr().String()}
	if limits, err = client.New(client.Options{Addrs: addrs, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute}); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func TestManualQuotesTheExamples(t *testing.T) {
	page, _ := os.ReadFile("../docs/go-client.md")
	var examples []byte
	for _, file := range []string{"example_test.go", "internal/integration/example_test.go", "../e2e/sdk/go_test.go"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		examples = append(examples, text...)
	}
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
