package resp

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/glob"
	"limitd/internal/base/pubsub"
	"limitd/internal/syntax"
	"limitd/internal/wire"
)

// sentinelShares are the other commands of a Sentinel listener. SENTINEL needs a port of its
// own, because some clients take any server that has it for a sentinel.
var sentinelShares = strings.Fields("auth client command hello info ping psubscribe punsubscribe quit reset role subscribe unsubscribe")

func sentinelCommand() *command {
	return &command{name: "sentinel", upper: "SENTINEL", arity: -2, run: sentinel}
}

// announcer holds the master that this node has told its Sentinel clients about.
type announcer struct {
	mu     sync.Mutex
	master member
}

// announceMasters publishes changes of leader until done is closed.
func (s *Server) announceMasters(done <-chan struct{}) {
	for tick := time.Tick(100 * time.Millisecond); ; {
		s.master()
		select {
		case <-tick:
		case <-done:
			return
		}
	}
}

// master returns the present or last leader, or this node before there was one. It
// publishes +switch-master if that has changed.
func (s *Server) master() member {
	a := &s.announcer
	a.mu.Lock()
	defer a.mu.Unlock()
	old, all := a.master, masterFirst(s.members(Standalone, ""))
	if a.master.leader = false; len(all) > 0 && (all[0].leader || old.id == "") {
		a.master = all[0]
	}
	if old.id == "" || old.address() == a.master.address() {
		return a.master
	}
	for _, c := range s.clients() {
		if c.mode == Sentinel {
			from, to := old.seenFrom(c.laddr), a.master.seenFrom(c.laddr)
			go c.deliver("+switch-master", fmt.Sprint(s.cfg.SentinelMaster, " ", from.host, " ", from.port, " ", to.host, " ", to.port))
		}
	}
	return a.master
}

// deliver sends a message to a subscriber, from any goroutine.
func (c *client) deliver(channel, message string) {
	send := func(kind int, name string) {
		c.out.Write(c.appendMessage(nil, pubsub.Subscription{Kind: kind, Name: name}, channel, message)) // the connection's own goroutine notices an error
	}
	if c.subs.has(toChannel, channel) {
		send(toChannel, channel)
	}
	for _, pattern := range c.subs.list(toPattern) {
		if glob.Match([]byte(pattern), []byte(channel)) {
			send(toPattern, pattern)
		}
	}
}

// sentinelView is what one reply reports.
type sentinelView struct {
	c                *client
	master, self     member
	replicas, others []member
}

func (c *client) sentinelView() sentinelView {
	v := sentinelView{c: c, master: c.srv.master().seenFrom(c.laddr)}
	v.replicas = slices.DeleteFunc(c.srv.members(Standalone, c.laddr), func(m member) bool { return m.id == v.master.id })
	for _, m := range c.srv.members(Sentinel, c.laddr) {
		if m.self {
			v.self = m
		} else {
			v.others = append(v.others, m)
		}
	}
	return v
}

func sentinel(c *client, dst []byte, args [][]byte) []byte {
	v, name := c.sentinelView(), wire.Lowered(args[1])
	known := len(args) == 3 && string(args[2]) == c.srv.cfg.SentinelMaster
	switch {
	case name == "masters" && len(args) == 2:
		return v.appendMaster(redcon.AppendArray(dst, 1))
	case name == "myid" && len(args) == 2:
		return redcon.AppendBulkString(dst, v.self.id)
	case len(args) != 3:
	case name == "get-master-addr-by-name" && !known:
		return c.p().nullArray(dst)
	case !known:
		return redcon.AppendError(dst, "ERR No such master with that name")
	case name == "get-master-addr-by-name":
		return appendStrings(dst, []string{v.master.host, fmt.Sprint(v.master.port)})
	case name == "master":
		return v.appendMaster(dst)
	case name == "replicas" || name == "slaves":
		dst = redcon.AppendArray(dst, len(v.replicas))
		for _, m := range v.replicas {
			dst = v.appendNode(dst, m, m.address(), "slave", "role-reported", "slave", "master-link-status", "ok",
				"master-host", v.master.host, "master-port", v.master.port, "slave-priority", 100, "slave-repl-offset", m.applied)
		}
		return dst
	case name == "sentinels":
		dst = redcon.AppendArray(dst, len(v.others))
		for _, m := range v.others {
			dst = v.appendNode(dst, m, m.id, "sentinel")
		}
		return dst
	case name == "ckquorum" && v.master.leader:
		return redcon.AppendString(dst, "OK the cluster has a leader")
	case name == "ckquorum":
		return redcon.AppendError(dst, "NOQUORUM no leader is known")
	}
	return redcon.AppendError(dst, "ERR unknown subcommand or wrong number of arguments for '"+syntax.Quoted(args[1])+
		"'. limitd has SENTINEL CKQUORUM, GET-MASTER-ADDR-BY-NAME, MASTER, MASTERS, MYID, REPLICAS and SENTINELS")
}

func (v *sentinelView) appendMaster(dst []byte) []byte {
	flags, status := "master", v.c.srv.svc.Status()
	if !v.master.leader {
		flags += ",o_down"
	}
	return v.appendNode(dst, v.master, v.c.srv.cfg.SentinelMaster, flags, "role-reported", "master", "config-epoch", status.Term,
		"num-slaves", len(v.replicas), "num-other-sentinels", len(v.others), "quorum", status.Voters/2+1)
}

func (v *sentinelView) appendNode(dst []byte, m member, name, flags string, more ...any) []byte {
	if m.down {
		flags += ",s_down,disconnected"
	}
	fields := append([]any{"name", name, "ip", m.host, "port", m.port, "runid", m.id, "flags", flags}, more...)
	dst = v.c.p().mapOf(dst, len(fields)/2)
	for _, field := range fields {
		dst = redcon.AppendBulkString(dst, fmt.Sprint(field))
	}
	return dst
}

var sentinelSection = section{name: "sentinel", title: "Sentinel", write: func(s *Server, w *infoWriter) {
	v := w.client.sentinelView()
	w.field("sentinel_masters", 1)
	w.field("master0", fmt.Sprintf("name=%s,status=%s,address=%s,slaves=%d,sentinels=%d",
		s.cfg.SentinelMaster, []string{"odown", "ok"}[oneIf(v.master.leader)], v.master.address(), len(v.replicas), 1+len(v.others)))
}}
