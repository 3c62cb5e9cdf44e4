package server

import (
	"errors"
	"net"
	"runtime/debug"
	"time"

	"limitd/cluster"
	"limitd/fsm"
	"limitd/internal/service/admin"
	"limitd/internal/webhook"
	"limitd/limiter"
	"limitd/resp"
)

// A node restarts within its process to be recovered, or to join again without its data. On ECS or in
// an auto-scaling group, the disk would go with a process that exits or fails its health check.

// restart is the result of a run after which the node is to be opened again.
type restart struct{ cluster.Restart }

func (restart) Error() string { return "the node is restarting" }

// carried is what a node takes over from its previous run in this process.
type carried struct {
	cluster.Restart
	healthy      bool   // it passes the sticky check, so that the platform keeps its disk
	closeStandIn func() // frees the listeners' addresses; nil in the first run
}

// closeForRestart replaces the node by a stand-in, and returns the options for the next run.
func (s *server) closeForRestart(o Options, r cluster.Restart) (Options, error) {
	if cfg := s.reloaded.Load(); cfg != nil { // a password that was removed must not return
		o.Config = *cfg
	}
	s.endChores()
	s.hooks.Close()
	s.closeFrontEnds()
	healthy := r.Recover || s.node.Status().WasReady
	closeStandIn, err := openStandIn(o, s, healthy)
	o.carried = carried{r, healthy, closeStandIn}
	s.limiter.Close()
	return o, errors.Join(err, s.node.Close())
}

// recoverData runs between two runs. If it cannot build the new files, the node goes on with its old ones.
func recoverData(o Options) {
	o.Log.Warn("recovering the cluster from this node")
	debug.FreeOSMemory() // there may be no room for two tables
	defer debug.FreeOSMemory()
	r, err := cluster.Recover(o.Node.Data, o.Node.Member())
	if err != nil {
		o.Log.Error("recovery failed", "error", err)
		return
	}
	o.Log.Warn("recovered the cluster; this node is its only voter", "generation", r.Generation, "records", r.Records, "old_files", r.Backup)
}

// addMembers adds the nodes that have discarded their data for a recovery.
func (s *server) addMembers(joins []cluster.Change) {
	for _, join := range joins {
		if err := s.node.Change(join); err != nil {
			s.log.Warn("cannot add a former member; add it with `limitd cluster join`", "id", join.ID, "peer", join.Peer, "error", err)
		}
	}
}

// openStandIn answers health checks, and all calls with -LOADING. It keeps no reference to old's table.
func openStandIn(o Options, old *server, healthy bool) (closeAll func(), _ error) {
	s := newServer(o.Log)
	s.tls, s.caps = old.tls, old.caps
	node := &devNode{fsm: fsm.New(nil), started: time.Now()}
	lc := limitsConfig(o.Node.ID, o.Config.Limits, 0, o.Log)
	lc.Loading = func() bool { return true }
	s.limiter = limiter.New(lc, node.fsm, node, node)
	s.svc = s.newService(o.Config, standInAdmin{ID: o.Node.ID, Role: "waiting", Loading: true, WasReady: healthy, Lag: -time.Millisecond})
	s.hooks = webhook.New(s.limiter, func() bool { return false }, o.Log)
	rc := respConfig(o.Config, 0, o.Log)
	rc.Version, rc.TLS, rc.MaxClients = o.Version, s.tls.Config(), s.caps.resp
	s.resp = resp.NewFrontEnd(rc, s.svc)

	var listeners []net.Listener
	closeAll = func() {
		s.closeFrontEnds()
		for _, ln := range listeners { // in case a front end has not begun to serve
			ln.Close()
		}
		s.hooks.Close()
		s.limiter.Close()
	}
	ln, err := net.Listen("tcp", o.Node.RESP)
	if err != nil {
		return closeAll, err
	}
	listeners = append(listeners, ln)
	s.accept(ln, resp.Standalone)
	if o.Node.HTTP == "" {
		return closeAll, nil
	}
	ln, err = net.Listen("tcp", o.Node.HTTP)
	if err == nil {
		listeners = append(listeners, ln)
		s.acceptHTTP(ln, o, node, 0)
	}
	return closeAll, err
}

// standInAdmin is a node that has only a status.
type standInAdmin admin.Status

func (a standInAdmin) Status() admin.Status        { return admin.Status(a) }
func (standInAdmin) Nodes() []admin.NodeInfo       { return nil }
func (standInAdmin) Hashes() []admin.HashPoint     { return nil }
func (standInAdmin) Change(admin.Change) error     { return notNow{restart{}} }
func (standInAdmin) SaveSnapshot() (string, error) { return "", restart{} }
