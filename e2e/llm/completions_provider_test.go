//go:build completions

package llm

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// completionProvider answers chat completions, streamed or not. The prompt is the tenant of an attempt.
type completionProvider struct {
	mockProvider
	attempts map[string]*attempt
	onCall   map[string]func()
}

func newCompletionProvider() *completionProvider {
	return &completionProvider{
		mockProvider: mockProvider{limit: completionPermits, active: map[net.Conn]bool{}},
		attempts:     map[string]*attempt{},
		onCall:       map[string]func(){},
	}
}

func (p *completionProvider) expect(a *attempt, called func()) {
	p.locked(func() {
		p.attempts[a.tenant] = a
		p.onCall[a.tenant] = called
	})
}

func (p *completionProvider) running() (n int) {
	p.locked(func() {
		for conn := range p.active {
			if !closedByPeer(conn) {
				n++
			}
		}
	})
	return n
}

func (p *completionProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct{ Messages []struct{ Content string } }
	var a *attempt
	var called func()
	body, _ := io.ReadAll(r.Body)
	if json.Unmarshal(body, &q) == nil && len(q.Messages) == 1 {
		p.locked(func() {
			a = p.attempts[q.Messages[0].Content]
			called = p.onCall[q.Messages[0].Content]
		})
	}
	if a == nil {
		http.Error(w, "unknown prompt", http.StatusBadRequest)
		return
	}
	conn, _, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	defer p.locked(func() { delete(p.active, conn) })
	p.locked(func() {
		p.admit(conn)
		a.calls++
	})
	called()

	parts := a.answer()
	for i, part := range parts {
		time.Sleep(a.gap)
		waitsForClient := a.streamed && a.failure == failMidway
		if !p.write(conn, part, i == len(parts)-1 && !waitsForClient) {
			return
		}
	}
	if a.streamed && a.failure == failMidway {
		<-a.delivered // an error discards what the gateway's HTTP client has not handed over yet
		p.locked(func() { delete(p.active, conn) })
	}
}

// write sends a part of an answer. The last ends the completion before the gateway can know.
func (p *completionProvider) write(conn net.Conn, part string, last bool) (ok bool) {
	p.stall.RLock()
	defer p.stall.RUnlock()
	p.locked(func() {
		if last {
			delete(p.active, conn)
		}
		_, err := io.WriteString(conn, part)
		ok = err == nil
	})
	return ok
}

// answer is the provider's HTTP response, in the parts that it pauses between.
func (s *completion) answer() []string {
	head := func(status int, contentType string) string {
		return fmt.Sprintf("HTTP/1.1 %d %s\r\nConnection: close\r\nContent-Type: %s\r\nTransfer-Encoding: chunked\r\n\r\n",
			status, http.StatusText(status), contentType)
	}
	if s.failure == failAtOnce {
		return []string{head(s.refusal, "application/json") + httpChunk(`{"error":{"message":"refused"}}`) + httpChunk("")}
	}
	if !s.streamed {
		document := completionDocument(strings.Repeat("word ", s.words), s.actual)
		parts := []string{head(200, "application/json"), httpChunk(document[:40])}
		if s.failure == failMidway {
			return parts
		}
		return append(parts, httpChunk(document[40:])+httpChunk(""))
	}
	parts := []string{head(200, "text/event-stream")}
	for range s.words {
		parts = append(parts, completionChunk(`"choices":[{"index":0,"delta":{"role":"assistant","content":"word "}}]`))
	}
	if s.failure == failMidway {
		return parts
	}
	return append(parts,
		completionChunk(`"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]`),
		completionChunk(`"choices":[],`+completionUsage(s.actual))+httpChunk("data: [DONE]\n\n")+httpChunk(""))
}

func completionDocument(text string, tokens int) string {
	return fmt.Sprintf(`{"id":"c","object":"chat.completion","created":1,"model":"m","choices":[{"index":0,`+
		`"message":{"role":"assistant","content":%q},"finish_reason":"stop"}],%s}`, text, completionUsage(tokens))
}

func completionUsage(tokens int) string {
	return fmt.Sprintf(`"usage":{"prompt_tokens":1,"completion_tokens":%d,"total_tokens":%d}`, tokens-1, tokens)
}
