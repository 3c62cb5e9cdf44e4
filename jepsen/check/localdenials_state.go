package check

import (
	"fmt"
	"slices"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// verifyState verifies that a local answer is the model's, in every field, for versions of its
// records that the node may have read, and that those were recent enough. The node applies entries
// while it reads, so each record may come from a different log index.
//
// It skips EXISTS with several keys. RL.LIST is left to checkWitness, which does not judge staleness.
func (c *localChecker) verifyState(d *decision) {
	switch d.call.Op {
	case "take":
		if len(d.parts) != 1 {
			return // the limit did not parse
		}
		read, valid := c.verifyOneRecord(d, d.parts[0].record)
		if valid && c.isLate(d, read) {
			c.late++
		}
	case "takeall":
		c.verifyTakeAll(d)
	case "exists", "type", "ttl":
		if len(d.keys()) == 1 {
			c.verifyKeyRead(d)
		}
	}
}

// verifyOneRecord verifies an answer that depends on a single record, and returns the version read.
func (c *localChecker) verifyOneRecord(d *decision, record model.Record) (read version, valid bool) {
	view := keyView{}
	read, difference := c.findVersion(d, record, func(state model.State) string {
		view[record] = state
		_, difference := c.e.compareWithModel(d, view)
		return difference
	})
	if difference != "" {
		c.reportMismatch(d, difference)
		return read, false
	}
	x, stale := c.staleness(d, record, read)
	if stale {
		c.r.violation(x)
	}
	return read, !stale
}

// findVersion returns a version of the record that d may have read and for which compare finds no
// difference. It takes the newest, which favours the system when staleness is judged. If there is
// none, it returns the difference from the newest visible version.
func (c *localChecker) findVersion(d *decision, record model.Record, compare func(model.State) string) (version, string) {
	var newestDifference string
	for _, v := range slices.Backward(c.e.visibleVersions(d.local, record)) {
		difference := compare(v.state)
		if difference == "" {
			return v, ""
		}
		if newestDifference == "" {
			newestDifference = difference
		}
	}
	return version{}, newestDifference
}

// verifyTakeAll verifies each part of an RL.TAKEALL on its own record. If the call was allowed, all
// parts must be recent. If it was denied, one recent part that denies is enough.
func (c *localChecker) verifyTakeAll(d *decision) {
	call := d.call
	if len(d.parts) != len(call.Parts) || !followsFromParts(call) {
		c.reportMismatch(d, fmt.Sprintf("allowed %v, wait %d, denied by %d: that is not what its limits say",
			call.Allowed, call.Retry, call.N))
		return
	}
	var staleDenial Example
	hasRecentDenial := false
	for i, p := range d.parts {
		read, difference := c.findVersion(d, p.record, func(state model.State) string { return comparePart(d, i, state) })
		if difference != "" {
			c.reportMismatch(d, difference)
			return
		}
		x, stale := c.staleness(d, p.record, read)
		switch {
		case call.Allowed && stale:
			c.r.violation(x)
			return
		case !p.allowed && stale:
			staleDenial = x
		case !p.allowed:
			hasRecentDenial = true
		}
	}
	if !call.Allowed && !hasRecentDenial {
		c.r.violation(staleDenial)
	}
}

// followsFromParts reports whether the overall answer of an RL.TAKEALL fits those of its parts.
func followsFromParts(call *trace.Call) bool {
	want := trace.Call{Parts: call.Parts}
	model.Conclude(&want)
	return call.Allowed == want.Allowed && call.Retry == want.Retry && call.N == want.N
}

// comparePart returns how part i of d differs from the model's answer on a state, or "".
func comparePart(d *decision, i int, state model.State) string {
	p := d.call.Parts[i]
	got := model.Answer{Allowed: p.Allowed, Remaining: p.Remaining, Retry: p.Retry, Reset: p.Reset, Delay: p.Delay}
	want := model.PeekPart(d.parts[i].limit, state, d.row.At, p.Cost, d.call.Allowed)
	if got != want {
		return fmt.Sprintf("limit %d of a takeall: decided %+v, the model %+v", i+1, got, want)
	}
	return ""
}

// verifyKeyRead verifies EXISTS, TYPE or TTL, which look at all records of a key. If the key has
// any besides CL.THROTTLE's, the answer does not show which versions were read, so their staleness
// is not judged.
func (c *localChecker) verifyKeyRead(d *decision) {
	k := d.firstKey()
	kinds := append([]model.Identity{throttleKind}, c.e.versions().kinds[k]...)
	if len(kinds) == 1 {
		c.verifyOneRecord(d, k.record(throttleKind))
		return
	}
	const ttlOfMissingKey = -2
	for _, ttl := range c.possibleTTLs(d, kinds) {
		want := ttl
		switch {
		case d.call.Op != "ttl":
			want = oneIf(ttl > 0)
		case ttl == 0:
			want = ttlOfMissingKey
		}
		if d.call.N == want {
			return
		}
	}
	c.reportMismatch(d, fmt.Sprintf("%s of a key that has %d records answers %d, which none of their states makes",
		d.call.Op, len(kinds), d.call.N))
}

// possibleTTLs returns each time to live that d may have found for its key, with 0 for a missing
// key. A key lives as long as its longest-lived record. So the TTL of any visible version is
// possible, unless another record outlives it in every version.
func (c *localChecker) possibleTTLs(d *decision, kinds []model.Identity) []int64 {
	var all []int64
	var floor int64
	for _, kind := range kinds {
		var ttls []int64
		for _, v := range c.e.visibleVersions(d.local, d.firstKey().record(kind)) {
			ttls = append(ttls, kind.Left(v.state, d.row.At))
		}
		floor = max(floor, slices.Min(ttls))
		all = append(all, ttls...)
	}
	return slices.DeleteFunc(all, func(ttl int64) bool { return ttl < floor })
}

// reportMismatch reports an answer that no visible state explains.
func (c *localChecker) reportMismatch(d *decision, difference string) {
	x := d.example("%s answered alone from an entry of %d to %d at %d: %s",
		d.row.Node, d.local.Index, c.e.newestVisible(d.local), d.row.At, difference)
	for _, p := range d.parts {
		for _, v := range c.e.visibleVersions(d.local, p.record) {
			if v.entry != nil {
				x = x.withRows(v.entry.row)
			}
		}
	}
	c.r.violation(x)
}
