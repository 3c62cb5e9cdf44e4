package e2e

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// fetch returns the status and body of a GET, or 0 and the error.
func fetch(url string) (int, string) {
	res, err := (&http.Client{Timeout: 30 * time.Second}).Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(body)
}

func awaitHTTP(t *testing.T, url string, status int, text string) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprintf("%s answers %d %q", url, status, text), func() bool {
		got, body := fetch(url)
		return got == status && strings.Contains(body, text)
	})
}

// withHTTP gives each node an HTTP listener and returns their URLs.
func (c *cluster) withHTTP() map[*node]string {
	urls := map[*node]string{}
	for i, port := range reservePorts(c.t, len(c.nodes)) {
		c.nodes[i].args = append(c.nodes[i].args, "--http-listen", addr(port))
		urls[c.nodes[i]] = "http://" + addr(port)
	}
	return urls
}
