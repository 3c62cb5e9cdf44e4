package check

import (
	"slices"

	"limitd/jepsen/history"
)

// A follower resends a call if the leader's reply is lost. A copy that changes nothing leaves no
// record that would stop another, so the same call can be decided in several rounds. The first copy
// of a read can even be decided after its client has received the answer to the second.

// markSurplus marks the agreed decisions that change nothing and follow the copy that answered
// their client. They must still match the model, but may lie after the end of their operation.
func (e *evidence) markSurplus() {
	for tag, copies := range e.decisionsByTag {
		o := e.opByTag[tag]
		if o == nil || o.outcome != history.OK {
			continue
		}
		for _, d := range copiesAfterAnswer(o, copies) {
			d.surplus = d.round != nil && !d.writes()
		}
	}
}

// copiesAfterAnswer returns the copies that follow the one whose answer the client got.
func copiesAfterAnswer(o *op, copies []*decision) []*decision {
	write := slices.IndexFunc(copies, (*decision).writes)
	switch {
	case write >= 0:
		return copies[write+1:] // a client must get the answer of the copy that took effect
	case o.lost:
		return copies // the answer came from a lost decision, which is not among them
	case len(copies) == 1:
		return nil
	}
	match := slices.IndexFunc(copies, func(d *decision) bool { return d.mayHaveAnswered(o) })
	if match < 0 {
		return nil // checkWitness reports the reply
	}
	return copies[match+1:]
}

// mayHaveAnswered reports whether o's reply matches the decision, as far as the trace alone shows.
// The records of a list and the time in a repeat's reply are not traced, so any will do.
func (d *decision) mayHaveAnswered(o *op) bool {
	if o.verb == verbList {
		return true
	}
	timePos := takeTime
	if o.verb == verbTakeAll {
		timePos = takeAllTime
	}
	assumed := *d
	if d.call.Repeated && timePos < len(o.reply) {
		assumed.replyTime = o.reply[timePos] * millisecond
	}
	return slices.Equal(assumed.expectedReply(o.verb), o.reply)
}

// permittedAnswers returns the copies whose answer the client may be given. If a copy took effect,
// only that one and repeats under its ID are permitted.
func (e *evidence) permittedAnswers(o *op) []*decision {
	copies := e.decisionsByTag[o.invoke.Tag]
	if !slices.ContainsFunc(copies, (*decision).writes) {
		return copies
	}
	return slices.DeleteFunc(slices.Clone(copies), func(d *decision) bool {
		return !d.writes() && !d.call.Repeated
	})
}
