package lease

import (
	"cmp"
	"encoding/binary"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// Exclusive is the longest grant that a leader asks for. It is part of the peer protocol. It bridges the
	// requests of an idle leader, which are up to 50 ms apart.
	Exclusive = 75 * time.Millisecond
	// ExclusiveWait is how long a new leader waits for such a grant.
	ExclusiveWait = Exclusive + Exclusive/100
	// restartWait is the longest grant and a margin for its lost floor. No vote has more.
	restartWait = 2 * Exclusive
)

// grant is described in the package comment.
type grant struct {
	length time.Duration
	floor  floor
}

// floor is a cluster time on the clock of a term's leader. The zero value is none.
type floor struct {
	term uint64
	at   int64
}

// newest prefers a later term even to a later time. That leader has respected all floors that matter, and
// the others may come from a faulty clock.
func newest(a, b floor) floor {
	if cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.at, b.at)) < 0 {
		return b
	}
	return a
}

var unknownGrant = grant{length: Exclusive}

// A grant travels in a field that Raft no longer reads: Leader in a request, and Peers in a vote. Its
// first byte is 0, which tells it from the address that earlier releases send.
const grantSize = 1 + 4 + 8 + 8

func grantField(req *raft.AppendEntriesRequest) *[]byte {
	//lint:ignore SA1019 The field is free because it is deprecated.
	return &req.Leader
}

func (g grant) encode() []byte {
	b := make([]byte, 1, grantSize)
	b = binary.LittleEndian.AppendUint32(b, uint32(g.length))
	b = binary.LittleEndian.AppendUint64(b, g.floor.term)
	return binary.LittleEndian.AppendUint64(b, uint64(g.floor.at))
}

func decodeGrant(b []byte) grant {
	if len(b) != grantSize || b[0] != 0 {
		return unknownGrant
	}
	return grant{
		length: min(time.Duration(binary.LittleEndian.Uint32(b[1:])), restartWait),
		floor:  floor{term: binary.LittleEndian.Uint64(b[5:]), at: int64(binary.LittleEndian.Uint64(b[13:]))},
	}
}

// grants sums up any number of grants, by their latest end and newest floor.
type grants struct {
	mu    sync.Mutex
	end   int64 // boot clock
	floor floor
}

// record adds a grant that begins at a boot time.
func (gs *grants) record(g grant, boot int64) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.end = max(gs.end, boot+int64(g.length+g.length/100))
	gs.floor = newest(gs.floor, g.floor)
}

// left returns one grant that covers them all from a boot time on.
func (gs *grants) left(boot int64) grant {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return grant{length: min(max(time.Duration(gs.end-boot), 0), restartWait), floor: gs.floor}
}

// maxRunOn is the age from which a floor is not advanced, because the boot clock may have drifted or jumped.
const maxRunOn = 5 * time.Second

// runningFloor is the newest floor that this node has had from a leader itself. It advances once its grant has ended.
type runningFloor struct {
	mu      sync.Mutex
	floor   floor
	reached int64 // boot clock by which the leader's clock has shown it
}

func (r *runningFloor) record(g grant, boot int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if newest(r.floor, g.floor) != r.floor {
		r.floor = g.floor
		r.reached = boot + int64(g.length+g.length/100)
	}
}

func (r *runningFloor) at(boot int64) floor {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.floor.term == 0 || boot-r.reached > int64(maxRunOn) {
		return floor{}
	}
	return floor{r.floor.term, r.floor.at + boot - r.reached}
}
