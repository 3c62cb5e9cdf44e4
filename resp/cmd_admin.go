package resp

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/service/admin"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

func clusterCommands() []*command {
	idAndForce := []argument{{name: "id", kind: "string"}, {name: "force", kind: "pure-token", token: "FORCE", optional: true}}
	list := []*command{
		{name: "rl.cluster", arity: -2, summary: "Commands about the nodes.",
			subs: []*command{
				{name: "rl.cluster|nodes", arity: 2, run: clusterNodes, settles: true, flags: "admin stale", summary: "Returns one flat array of name and value per node."},
				{name: "rl.cluster|status", arity: 2, run: clusterStatus, settles: true, flags: "admin stale", summary: "Returns this node's view of the cluster as name-value pairs."},
				{name: "rl.cluster|init", since: "0.6.0", arity: -2, run: clusterInit, needs: MayAdmin, inMulti: barred, settles: true, flags: "admin",
					summary: "Starts a cluster of the discovered nodes. Returns 1, or 0 if a cluster exists. BACKUP restores what RL.SNAPSHOT WRITE has sent, and LOST lists addresses not to wait for.",
					args: []argument{{name: "backup", kind: "pure-token", token: "BACKUP", optional: true}, {name: "time_ns", kind: "integer", token: "TIME", optional: true},
						{name: "addresses", kind: "string", token: "LOST", optional: true}}},
				{name: "rl.cluster|recover", since: "0.7.0", arity: -2, run: clusterRecover, needs: MayAdmin, inMulti: barred, settles: true, flags: "admin",
					summary: "Returns the plan for recovering from a lost quorum. With LOST, also begins that recovery.",
					args:    []argument{{name: "ids", kind: "string", token: "LOST", optional: true}}},
				{name: "rl.cluster|join", arity: -4, run: changeCommand(ChangeJoin), needs: MayAdmin, inMulti: barred, settles: true, flags: "admin",
					summary: "Adds the node at a peer address as a non-voter, and promotes it once it has caught up.",
					args: []argument{{name: "id", kind: "string"}, {name: "peer-address", kind: "string"},
						{name: "nonvoter", kind: "pure-token", token: "NONVOTER", optional: true}}},
				{name: "rl.cluster|promote", arity: -3, run: changeCommand(ChangePromote), needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", args: idAndForce,
					summary: "Promotes a caught-up non-voter to voter."},
				{name: "rl.cluster|demote", arity: -3, run: changeCommand(ChangeDemote), needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", args: idAndForce,
					summary: "Demotes a voter to non-voter."},
				{name: "rl.cluster|remove", arity: -3, run: changeCommand(ChangeRemove), needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", args: idAndForce,
					summary: "Removes a member, dead or alive; if it runs, it stops itself."},
				{name: "rl.cluster|leave", arity: -2, run: changeCommand(ChangeLeave), needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", args: idAndForce[1:],
					summary: "Removes the node that is asked, which then stops."},
				{name: "rl.cluster|transfer", arity: -2, run: changeCommand(ChangeTransfer), needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", summary: "Transfers leadership.",
					args: []argument{{name: "id", kind: "string", optional: true}}},
				{name: "rl.cluster|calendar", since: "0.2.0", arity: -2, ask: calendar, needs: MayAdmin, inMulti: barred, flags: "write admin",
					summary: "Returns or sets the offset from cluster time to the date. Usage in current calendar windows is kept.",
					args:    []argument{{name: "offset_ms", kind: "integer", optional: true}}},
			}},
		mirrorCommand(),
		shardCommand(),
		{name: "rl.hash", arity: 1, run: rlHash, settles: true, flags: "admin stale",
			summary: "Returns [index, hash] pairs of the chain hash over applied entries; the newest applied index comes last."},
		{name: "rl.snapshot", arity: -2, summary: "Commands about snapshots.", subs: []*command{
			{name: "rl.snapshot|save", arity: 2, run: snapshotSave, needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", summary: "Writes a snapshot on this node and returns its path."},
			{name: "rl.snapshot|open", since: "0.2.0", arity: 2, run: snapshotOpen, needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", summary: "Takes a snapshot for this connection to download and returns its size."},
			{name: "rl.snapshot|read", since: "0.2.0", arity: 2, run: snapshotRead, needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", summary: "Returns the next part of the open snapshot, or an empty string at its end."},
			{name: "rl.snapshot|write", since: "0.6.0", arity: 3, run: snapshotWrite, needs: MayAdmin, inMulti: barred, settles: true, flags: "admin", summary: "Appends to the backup that this connection sends for RL.CLUSTER INIT BACKUP.",
				args: []argument{{name: "part", kind: "string"}}},
			{name: "rl.snapshot|confirm", since: "0.6.0", arity: 4, ask: snapshotConfirm, needs: MayAdmin, inMulti: barred, flags: "write admin",
				summary: "Records that a backup of this cluster is stored safely.",
				args:    []argument{{name: "cluster_id", kind: "string"}, {name: "time_ns", kind: "integer"}}},
		}},
		{name: "cluster", arity: -2, run: inCluster(redisCluster), needs: auth.MayAll | MayPolicy | MayData | MayScript, flags: "admin stale", summary: "Describes the nodes as one shard, on the listener for Redis Cluster clients."},
		{name: "readonly", arity: 1, run: inCluster(acknowledge), flags: "loading stale fast", summary: "Has no effect, because every node accepts every command."},
		{name: "readwrite", arity: 1, run: inCluster(acknowledge), flags: "loading stale fast", summary: "Has no effect, because every node accepts every command."},
		{name: "asking", arity: 1, run: inCluster(acknowledge), flags: "fast", summary: "Has no effect, because every node accepts every command."},
	}
	return grouped("cluster", list)
}

// rlTime is RL.TIME: cluster time, calendar offset and cluster time minus the
// wall clock in ms, term, leader id.
func (c *client) advance(args [][]byte) error {
	if len(args) != 2 || !wire.Is(args[0], "advance") {
		return errors.New("wrong number of arguments for 'rl.time' command: it takes none, or ADVANCE duration")
	}
	d, err := syntax.Duration("ADVANCE", args[1], admin.MaxAdvance)
	if err != nil {
		return err
	}
	return c.srv.svc.Advance(c.user(), time.Duration(d))
}

func rlTime(c *client, dst []byte, args [][]byte) []byte {
	if len(args) > 1 {
		if err := c.advance(args[1:]); err != nil {
			return redcon.AppendError(dst, refusal(err))
		}
	}
	st := c.srv.svc.Status()
	dst = redcon.AppendArray(dst, 5)
	dst = redcon.AppendInt(dst, ceilMS(st.Time))
	dst = redcon.AppendInt(dst, ceilMS(st.Offset))
	dst = redcon.AppendInt(dst, ceilMS(st.WallOffset))
	dst = redcon.AppendInt(dst, int64(st.Term))
	return redcon.AppendBulkString(dst, st.LeaderID)
}

func clusterNodes(c *client, dst []byte, _ [][]byte) []byte {
	nodes, err := c.srv.svc.Nodes(c.user())
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	dst = redcon.AppendArray(dst, len(nodes))
	for _, n := range nodes {
		dst = redcon.AppendArray(dst, 2*11)
		dst = appendPair(dst, "id", n.ID)
		dst = appendPair(dst, "raft_id", n.RaftID)
		dst = appendPair(dst, "resp", n.Resp)
		dst = appendPair(dst, "peer", n.Peer)
		dst = appendPair(dst, "role", n.Role)
		dst = appendIntPair(dst, "contact_ms", n.ContactMS)
		dst = appendIntPair(dst, "applied", int64(n.Applied))
		dst = appendPair(dst, "version", n.Version)
		dst = appendIntPair(dst, "disk_low", int64(oneIf(n.DiskLow)))
		dst = appendIntPair(dst, "data_lost", int64(oneIf(n.DataLost)))
		dst = appendPair(dst, "zone", n.Zone)
	}
	return dst
}

func clusterStatus(c *client, dst []byte, _ [][]byte) []byte {
	st := c.srv.svc.Status()
	dst = redcon.AppendArray(dst, 2*27)
	dst = appendPair(dst, "id", st.ID)
	dst = appendPair(dst, "raft_id", st.RaftID)
	dst = appendPair(dst, "role", st.Role)
	dst = appendPair(dst, "leader_id", st.LeaderID)
	dst = appendPair(dst, "leader_addr", st.LeaderAddr)
	dst = appendPair(dst, "cluster_id", st.ClusterID)
	dst = appendIntPair(dst, "generation", int64(st.Generation))
	dst = appendIntPair(dst, "term", int64(st.Term))
	dst = appendIntPair(dst, "commit_index", int64(st.Commit))
	dst = appendIntPair(dst, "applied_index", int64(st.Applied))
	dst = appendIntPair(dst, "last_batch", int64(st.Last))
	dst = appendIntPair(dst, "at_ms", ceilMS(st.Time))
	dst = appendIntPair(dst, "offset_ms", ceilMS(st.Offset))
	dst = appendIntPair(dst, "wall_offset_ms", ceilMS(st.WallOffset))
	dst = appendIntPair(dst, "voters", int64(st.Voters))
	dst = appendIntPair(dst, "disk_free", st.DiskFree)
	dst = appendIntPair(dst, "writes_entry", int64(st.WritesEntry))
	dst = appendIntPair(dst, "ready", int64(oneIf(st.Ready)))
	dst = appendIntPair(dst, "lag_ms", st.Lag.Milliseconds())
	dst = appendIntPair(dst, "wants_vote", int64(oneIf(st.WantsVote)))
	dst = appendPair(dst, "applicants", st.Applicants)
	dst = appendPair(dst, "conflicts", st.Conflicts)
	dst = appendIntPair(dst, "keeps_voters", int64(st.KeepsVoters))
	dst = appendPair(dst, "waiting", st.Waiting)
	dst = appendIntPair(dst, "config_index", int64(st.ConfigIndex))
	dst = appendPair(dst, "critical_zone", st.CriticalZone)
	leaderAge := int64(-1)
	if st.LeaderAgeKnown {
		leaderAge = st.LeaderAge.Milliseconds()
	}
	return appendIntPair(dst, "leader_age_ms", leaderAge)
}

func rlHash(c *client, dst []byte, _ [][]byte) []byte {
	points, err := c.srv.svc.Hashes(c.user())
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	dst = redcon.AppendArray(dst, len(points))
	for _, p := range points {
		dst = redcon.AppendArray(dst, 2)
		dst = redcon.AppendInt(dst, int64(p.Index))
		dst = redcon.AppendBulkString(dst, fmt.Sprintf("%016x", p.Hash))
	}
	return dst
}

func snapshotSave(c *client, dst []byte, _ [][]byte) []byte {
	path, err := c.srv.svc.SaveSnapshot(c.user())
	if err != nil {
		return redcon.AppendError(dst, "ERR no snapshot was saved: "+err.Error())
	}
	return redcon.AppendBulkString(dst, path)
}

func noCluster(_ *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendError(dst, "ERR This instance has cluster support disabled")
}

// changeCommand makes the handler of a change.
func changeCommand(op ChangeOp) func(*client, []byte, [][]byte) []byte {
	return func(c *client, dst []byte, args [][]byte) []byte {
		ch, wrong := parseChange(op, args)
		if wrong != "" {
			return redcon.AppendError(dst, wrong)
		}
		if op == ChangeLeave && c.proxied.running {
			return redcon.AppendError(dst, "ERR this address is that of limitd proxy, which chooses the node itself; nothing was changed. Give the address of the node that is to leave")
		}
		err := c.srv.svc.Change(c.user(), ch)
		switch {
		case err == nil:
			return redcon.AppendOK(dst)
		case errors.Is(err, ErrNotNow) && !c.batch.resendable():
			return redcon.AppendError(dst, withoutResend("TRYAGAIN "+ch.String()+": "+err.Error()))
		case errors.Is(err, ErrNotNow):
			return redcon.AppendError(dst, "TRYAGAIN "+ch.String()+": "+err.Error())
		}
		return redcon.AppendError(dst, "ERR "+ch.String()+": "+err.Error())
	}
}

// parseChange reads the arguments behind RL.CLUSTER and the subcommand; wrong is
// the error to answer.
func parseChange(op ChangeOp, args [][]byte) (ch Change, wrong string) {
	ch = Change{Op: op}
	rest := args[2:] // the command table knows how many there are at least
	if op != ChangeLeave && len(rest) > 0 {
		if ch.ID, rest = string(rest[0]), rest[1:]; ch.ID == "" {
			return ch, "ERR id: must not be empty"
		}
	}
	if op == ChangeJoin {
		ch.Peer, rest = string(rest[0]), rest[1:]
	}
	if err := ch.Check(); err != nil {
		return ch, refusal(err)
	}
	switch {
	case len(rest) == 0:
	case len(rest) > 1 || op == ChangeTransfer:
		return ch, errArity("rl.cluster|" + string(op))
	case op == ChangeJoin && wire.Is(rest[0], "nonvoter"):
		ch.NonVoter = true
	case op != ChangeJoin && wire.Is(rest[0], "force"):
		ch.Force = true
	default:
		return ch, errSyntax
	}
	return ch, ""
}

// calendar is RL.CLUSTER CALENDAR [offset_ms]: it shows or sets the calendar offset.
func calendar(c *client, args [][]byte) error {
	if len(args) > 3 {
		return errors.New(errArity("rl.cluster|calendar")[len("ERR "):])
	}
	name := limiter.CommandCalendarOffset
	if len(args) == 3 {
		name = limiter.CommandCalendar
	}
	return generic(name)(c, args)
}

// snapshotOpen is RL.SNAPSHOT OPEN. The backup belongs to the connection.
func snapshotOpen(c *client, dst []byte, _ [][]byte) []byte {
	c.closeBackup()
	c.permit.release() // other pipelines must not wait for the disk
	b, err := c.srv.svc.OpenBackup(c.user())
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	c.backup = b
	return redcon.AppendInt(dst, b.Size)
}

// snapshotRead is RL.SNAPSHOT READ.
func snapshotRead(c *client, dst []byte, _ [][]byte) []byte {
	if c.backup == nil {
		return redcon.AppendError(dst, "ERR no backup is open on this connection: send RL.SNAPSHOT OPEN first")
	}
	part := make([]byte, min(1<<20, c.srv.cfg.OutputBuffer/2))
	n, err := c.backup.Read(part)
	if err != nil {
		c.closeBackup()
		if err != io.EOF {
			return redcon.AppendError(dst, refusal(err))
		}
	}
	return redcon.AppendBulk(dst, part[:n])
}

// snapshotConfirm is RL.SNAPSHOT CONFIRM cluster_id time_ns.
func snapshotConfirm(c *client, args [][]byte) error {
	own := c.srv.svc.Status().ClusterID
	if string(args[2]) != own {
		return fmt.Errorf("the backup is of another cluster: its ID is %.40q, and this cluster's is %q", args[2], own)
	}
	return generic(limiter.CommandConfirmBackup)(c, [][]byte{args[0], args[1], args[3]})
}

func (c *client) closeBackup() {
	c.upload.Close()
	if c.backup != nil {
		c.backup.Close()
		c.backup = nil
	}
}
