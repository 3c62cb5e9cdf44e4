package framework

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Fetch returns the status and body of a GET, or 0 and the error.
func Fetch(url string) (int, string) {
	res, err := (&http.Client{Timeout: 30 * time.Second}).Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(body)
}

// AwaitHTTP waits until a GET of url returns the status and a body that contains text.
func AwaitHTTP(t *testing.T, url string, status int, text string) {
	t.Helper()
	Eventually(t, time.Minute, fmt.Sprintf("%s answers %d %q", url, status, text), func() bool {
		got, body := Fetch(url)
		return got == status && strings.Contains(body, text)
	})
}

// EnableHTTP gives each node an HTTP listener from its next start, and returns their URLs.
func (c *Cluster) EnableHTTP() map[*Node]string {
	urls := map[*Node]string{}
	for i, port := range ReservePorts(c.T, len(c.Nodes)) {
		c.Nodes[i].Args = append(c.Nodes[i].Args, "--http-listen", Addr(port))
		urls[c.Nodes[i]] = "http://" + Addr(port)
	}
	return urls
}
