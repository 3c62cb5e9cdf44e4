// Package fsm is the replicated state machine: what a committed entry does to
// the state that every node holds. It starts no goroutine, does no I/O and logs nothing.
//
// # Entries
//
// The leader decides, and an entry carries what it decided: effects on records,
// never the commands that led to them. Applying an entry therefore runs no algorithm and
// reads no clock, and two nodes that applied the same entries hold the same state, whatever
// releases they run. An entry's size depends on what changed, not on what was asked.
// FORMAT.md describes the encoding.
//
// An entry names the state that it was decided on by its base index, which is the index of
// the last entry that had taken effect. If another entry has taken effect since, every node
// rejects the entry alike; the code calls it void. So a leader that was replaced while its
// entry was in flight cannot charge twice.
//
// A base index that this node has not reached means that the node has diverged. That halts
// the machine, as does an entry that it cannot read: nothing is applied any more,
// [FSM.Halted] says why, and the node must stop.
//
// Most effects change one record. A few change many, in one scan of the table:
//
//   - When the calendar offset changes, the same entry moves every calendar record to its
//     new window ([OpRetime]).
//   - When a policy document raises a rule's keep, the same entry extends the rule's totals
//     ([OpExtend]).
//
// A published message is an effect too, although it changes no record. Each node is told of
// it when its entry has taken effect ([FSM.OnMessage]).
//
// # The table
//
// A record maps a namespace, a key and a subkey, which the code calls an ident, to opaque
// bytes and an expiry. The records live in a [Table], which many goroutines read while Raft's
// goroutine applies entries. It has 256 shards and no pointer per record, which keeps it cheap
// for the garbage collector.
//
// Keys are placed by SipHash, keyed with the cluster's ID. So clients cannot choose a shard,
// and a SCAN cursor works on every node. A key with more than eight records gets its own index.
//
// The table knows which records changed since the last snapshot, so that a snapshot writes only
// those. It keeps the old version of a record that changes while a snapshot is being written
// (copy on write), so that a snapshot never stops the machine.
//
// A record whose expiry is not after the cluster time reads as absent. Expiry is therefore not
// replicated: [FSM.Sweep] drops such records in small steps, on each node in its own time.
package fsm
