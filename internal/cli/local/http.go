package local

import (
	"fmt"
	"strings"

	"limitd/internal/server"
)

const httpPortOffset = 2000

// HTTP chooses the nodes' HTTP ports. By default they are the client ports + 2000, and a
// node does without one that is not available. They are passed as flags and are not in
// cluster.toml, so they may differ between runs.
type HTTP struct {
	Explicit bool
	Port     int // of the first node, if Explicit; 0: no HTTP
}

func (h HTTP) check(nodes, clientPort int) error {
	overlaps := func(first int) bool { return h.Port < first+nodes && first < h.Port+nodes }
	if h.Port != 0 && (h.Port < 0 || h.Port > 65536-nodes || overlaps(clientPort) || overlaps(clientPort+peerPortOffset)) {
		return fmt.Errorf("--http-port %d: the ports of %d nodes must be from 1 to 65535, and not be client or peer ports", h.Port, nodes)
	}
	return nil
}

// address returns the HTTP address of the i-th node, or "".
func (h HTTP) address(clientPort, i int) string {
	first := clientPort + httpPortOffset
	if h.Explicit {
		first = h.Port
	}
	if first == 0 || first+i > 65535 {
		return ""
	}
	return loopback(first + i)
}

// retryWithoutHTTP starts an exited child again if its default HTTP port was the cause.
// Testing the port beforehand would race with other programs.
func (l *local) retryWithoutHTTP(c *child) bool {
	log := c.logEnd()
	lastLine := log[strings.LastIndexByte(log, '\n')+1:]
	if l.HTTP.Explicit || c.http == "" || !strings.Contains(lastLine, server.ErrHTTPListen.Error()) {
		return false
	}
	l.withoutHTTP(c)
	return c.start(l.self, l.exited) == nil
}

func (l *local) withoutHTTP(c *child) {
	c.http = ""
	fmt.Fprintf(l.out, "%s runs without HTTP: its client port + %d is not available; choose another with --http-port\n", c.node.ID, httpPortOffset)
}
