// Package local runs a cluster of child processes on this machine, for `limitd local`.
package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/config"
	"limitd/internal/server"
)

// localReady bounds how long `limitd local` waits for its nodes.
const localReady = 60 * time.Second

// local is a cluster of child processes on this machine.
type local struct {
	Options
	proxy    net.Listener // nil: none
	out      io.Writer
	self     string // this program, to start children with
	dir      string
	file     string // <dir>/cluster.toml
	children []*child
	exited   chan *child
}

// Options are the flags of limitd local.
type Options struct {
	Dir, Durability string
	Nodes, Port     int
	Shards          int // 0: an unsharded cluster
	Demo, Proxy     bool
	HTTP            HTTP
	Remote          Remote
}

// Run starts nodes on consecutive ports, and supervises them until a signal arrives or ctx ends. The
// running program must be limitd.
func Run(ctx context.Context, out io.Writer, o Options) error {
	if o.Durability != "sync" && o.Durability != "async" {
		return fmt.Errorf("--durability %q is unknown: use sync or async", o.Durability)
	}
	prepare := prepareCluster
	if o.Shards != 0 {
		prepare = prepareShards
	}
	l, err := prepare(o)
	if err != nil {
		return err
	}
	l.out, l.Options = out, o
	for i, c := range l.children {
		c.http, c.async = o.HTTP.address(o.Port, i), o.Durability == "async"
		if c.http == "" && !o.HTTP.Explicit {
			l.withoutHTTP(c)
		}
	}
	if err := l.listenForProxy(); err != nil {
		return err
	}
	return l.run(ctx)
}

// prepareCluster writes an unsharded cluster.
func prepareCluster(o Options) (*local, error) {
	cfg, err := localConfig(o.Dir, o.Nodes, o.Port)
	if err != nil {
		return nil, err
	}
	if err := o.Remote.check(o.Nodes); err != nil {
		return nil, err
	}
	all, err := localConfig(o.Dir, o.Nodes+o.Remote.Count, o.Port)
	if err != nil {
		return nil, err
	}
	if err := o.HTTP.check(len(all.Nodes), o.Port); err != nil {
		return nil, err
	}
	if err := checkPorts(all); err != nil {
		return nil, err
	}
	l, err := prepareLocal(cfg, o.Dir)
	if err != nil {
		return nil, err
	}
	return l, l.addRemote(all, o.Remote)
}

// prepareLocal writes the directory and its cluster.toml.
func prepareLocal(cfg config.Config, dir string) (*local, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create directory %s: %w", dir, osutil.Cause(err))
	}
	l := &local{self: self, dir: dir, file: filepath.Join(dir, "cluster.toml"), exited: make(chan *child, len(cfg.Nodes))}
	if err := keepLocalFile(l.file, localFile(cfg)); err != nil {
		return nil, err
	}
	for _, n := range cfg.Nodes {
		l.children = append(l.children, &child{node: n, file: l.file, log: filepath.Join(dir, n.ID+".log")})
	}
	return l, nil
}

// run starts the children, says how to talk to them, and stops them on a signal.
func (l *local) run(ctx context.Context) error {
	// The kernel ends a child when the thread that started it ends, so this
	// goroutine keeps its thread until all children are gone.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)

	if _, dropped := childEnv(); dropped != nil {
		fmt.Fprintf(l.out, "Ignoring %s: a local cluster has fixed settings. To change them, use `limitd serve`.\n", strings.Join(dropped, ", "))
	}
	fmt.Fprintf(l.out, "Starting %d nodes; data and logs in %s\n", len(l.children), l.dir)
	for _, c := range l.children {
		if err := c.start(l.self, l.exited); err != nil {
			return errors.Join(err, l.stop(signals))
		}
	}
	if err := l.awaitAll(ctx, signals); err != nil {
		return errors.Join(err, l.stop(signals))
	}
	if err := errors.Join(l.split(ctx), l.startProxy(ctx)); err != nil {
		return errors.Join(err, l.stop(signals))
	}
	if l.running() == len(l.children) {
		l.announce()
	}
	ctx, endDemo := context.WithCancel(ctx)
	defer endDemo()
	var messages <-chan string
	if l.Demo {
		messages = l.startDemo(ctx)
	}
	for l.running() > 0 {
		select {
		case text := <-messages:
			fmt.Fprintln(l.out, "Demo:", text)
		case <-ctx.Done():
			return l.stop(signals)
		case <-signals:
			endDemo()
			fmt.Fprintln(l.out, "Stopping all nodes")
			return l.stop(signals)
		case c := <-l.exited:
			c.exitSeen = true
			fmt.Fprintf(l.out, "%s (pid %d) has died: %s. Its log is %s. Start it again in another terminal:\n  %s\n",
				c.node.ID, c.pid(), c.end(), c.log, l.startLine(c))
		}
	}
	return errNoNodes
}

// awaitAll returns when every node answers; a signal or a node that dies ends the wait with an error.
func (l *local) awaitAll(ctx context.Context, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, localReady)
	defer cancel()
	answered := make(chan error, 1)
	go func() {
		for _, c := range l.children {
			if err := c.awaitAnswer(ctx); err != nil {
				answered <- fmt.Errorf("%s is not responding; its log is %s: %w", c.node.ID, c.log, err)
				return
			}
		}
		answered <- nil
	}()
	for {
		select {
		case err := <-answered:
			return err
		case sig := <-signals:
			return fmt.Errorf("stopped while starting (%v)", sig)
		case c := <-l.exited:
			if l.retryWithoutHTTP(c) {
				continue
			}
			c.exitSeen = true
			return fmt.Errorf("%s exited during startup: %s; its log %s ends with:\n%s", c.node.ID, c.end(), c.log, c.logEnd())
		}
	}
}

// announce says how to talk to the nodes.
func (l *local) announce() {
	for _, c := range l.children {
		far := ""
		if c.joins != "" {
			far = fmt.Sprintf("  non-voter, %v away", c.delay)
		}
		fmt.Fprintf(l.out, "  %s  %s  pid %d%s\n", c.node.ID, c.node.RESP, c.pid(), far)
	}
	port := l.children[min(1, len(l.children)-1)].node.RESP
	if l.proxy != nil {
		port = l.proxy.Addr().String()
		fmt.Fprintf(l.out, "  proxy  %s\n", port)
	}
	port = port[strings.LastIndexByte(port, ':')+1:]
	if l.Shards > 0 {
		port += " -c"
	}
	fmt.Fprintf(l.out, "All nodes answer. Try:\n  redis-cli -p %s CL.THROTTLE user:42 15 16 86400\n", port)
	if l.Shards > 0 {
		fmt.Fprintf(l.out, "  %s shard list --addr %s\n", osutil.ShellQuote(shortPath(l.self)), l.voters(0))
	}
	if i := slices.IndexFunc(l.children, func(c *child) bool { return c.http != "" }); i >= 0 {
		fmt.Fprintf(l.out, "  curl http://%s/metrics\nConsole: http://%[1]s/\n", l.children[i].http)
	}
	fmt.Fprintln(l.out, "Ctrl-C stops them all.")
}

// startLine is what a person pastes to start a dead node again.
func (l *local) startLine(c *child) string {
	return osutil.ShellQuote(shortPath(l.self)) + " " + strings.Join(c.args(osutil.ShellQuote(c.file)), " ")
}

func (l *local) running() int {
	n := 0
	for _, c := range l.children {
		if c.cmd != nil && !c.exitSeen {
			n++
		}
	}
	return n
}

// stop asks each running child to stop, each by its pid, and waits; a signal
// meanwhile, or too long a wait, kills what is left.
func (l *local) stop(signals <-chan os.Signal) error {
	patience := time.After(server.StopTime + 11*time.Second)
	var err error
	for l.running() > 0 {
		l.askToStop()
		select {
		case c := <-l.exited:
			c.exitSeen = true
			if !c.state().Success() {
				err = errors.Join(err, fmt.Errorf("%s (pid %d) did not stop cleanly: %s; its log is %s", c.node.ID, c.pid(), c.end(), c.log))
			}
		case <-signals:
			l.signal(syscall.SIGKILL)
		case <-patience:
			l.signal(syscall.SIGKILL)
		}
	}
	return err
}

// askToStop sends each child one SIGTERM: first the remote ones, which need a leader for their reports.
func (l *local) askToStop() {
	runs := func(c *child) bool { return c.cmd != nil && !c.exitSeen }
	remotes := slices.ContainsFunc(l.children, func(c *child) bool { return runs(c) && c.joins != "" })
	for _, c := range l.children {
		if runs(c) && !c.asked && (c.joins != "" || !remotes) {
			c.asked = true
			c.cmd.Process.Signal(syscall.SIGTERM)
		}
	}
}

func (l *local) signal(sig syscall.Signal) {
	for _, c := range l.children {
		if c.cmd != nil && !c.exitSeen {
			c.cmd.Process.Signal(sig) // a child that has just gone is reported by exited
		}
	}
}
