//go:build streams || completions

package llm

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// mockProvider streams chat completions. The prompt names a stream, whose plan says what happens.
type mockProvider struct {
	streams map[string]*plannedStream
	limit   int

	stall sync.RWMutex // while it is locked, completions begin but send nothing

	mu      sync.Mutex // while it is held, no stream advances and no client hangs up
	active  map[net.Conn]bool
	overlap int // the most at once
}

func (p *mockProvider) locked(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
}

// admit counts a new completion. The proxy may have closed others a moment ago, so it asks the sockets.
func (p *mockProvider) admit(conn net.Conn) {
	p.active[conn] = true
	for deadline := time.Now().Add(time.Second); len(p.active) > p.limit && p.overlap <= p.limit && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		for other := range p.active {
			if closedByPeer(other) {
				delete(p.active, other)
			}
		}
	}
	p.overlap = max(p.overlap, len(p.active))
}

// saturate stalls the completions until they have taken all permits, and long enough for one too many to arrive.
func (p *mockProvider) saturate(t *testing.T) {
	p.stall.Lock()
	defer p.stall.Unlock()
	framework.Eventually(t, settleWithin, "all permits are in use", func() bool {
		running := 0
		p.locked(func() {
			for conn := range p.active {
				if !closedByPeer(conn) {
					running++
				}
			}
		})
		return running >= p.limit
	})
	time.Sleep(500 * time.Millisecond)
}

func closedByPeer(conn net.Conn) (closed bool) {
	raw, _ := conn.(*net.TCPConn).SyscallConn()
	raw.Control(func(fd uintptr) {
		_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		closed = err != syscall.EAGAIN
	})
	return closed
}

func (p *mockProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct{ Messages []struct{ Content string } }
	body, _ := io.ReadAll(r.Body)
	if json.Unmarshal(body, &q) != nil || len(q.Messages) != 1 || p.streams[q.Messages[0].Content] == nil {
		http.Error(w, "unknown prompt", http.StatusBadRequest)
		return
	}
	s := p.streams[q.Messages[0].Content]
	conn, _, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	defer p.locked(func() { delete(p.active, conn) })
	p.locked(func() { p.admit(conn); s.calls++ })
	s.called()
	// send waits for the next gap. last ends the completion before the proxy can know.
	send := func(text string, last bool) (ok bool) {
		time.Sleep(s.gap)
		p.stall.RLock()
		defer p.stall.RUnlock()
		p.locked(func() {
			if last {
				delete(p.active, conn)
			}
			_, err := io.WriteString(conn, text)
			ok = err == nil
		})
		return ok
	}
	if s.failure == failAtOnce && s.words%3 == 0 {
		send("HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}", true)
		return
	}
	ok := send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n", false)
	if s.failure == failAtOnce { // after its headers
		failure := httpChunk(`data: {"error":{"message":"overloaded"}}` + "\n\n")
		role := completionChunk(`"choices":[{"index":0,"delta":{"role":"assistant","content":""}}]`)
		finish := completionChunk(`"choices":[{"index":0,"delta":{},"finish_reason":"error"}]`) + httpChunk("data: [DONE]\n\n")
		send([]string{failure, role + failure, role, role + finish, ""}[s.actual%5]+httpChunk(""), true)
		return
	}
	for i := 0; i < s.words && ok; i++ {
		ok = send(completionChunk(`"choices":[{"index":0,"delta":{"role":"assistant","content":"word "}}]`), false)
	}
	if s.failure == failMidway {
		<-s.delivered // an error discards what the proxy's HTTP client has not handed over yet
		return
	}
	usage := fmt.Sprintf(`"choices":[],"usage":{"prompt_tokens":1,"completion_tokens":%d,"total_tokens":%d}`, s.actual-1, s.actual)
	if ok && send(completionChunk(`"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]`), false) {
		send(completionChunk(usage)+httpChunk("data: [DONE]\n\n")+httpChunk(""), true)
	}
}

func completionChunk(fields string) string {
	return httpChunk(`data: {"id":"c","object":"chat.completion.chunk","created":1,"model":"m",` + fields + "}\n\n")
}

func httpChunk(text string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(text), text) }
