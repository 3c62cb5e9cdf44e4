package fsm

// A cursor of [Table.Scan] has 40 bits, but some Redis clients keep one in a signed 32-bit
// integer. A short cursor is the top 22 bits of a place, followed by a mark that tells it from
// a place that an older release has handed out.
const (
	placeBits = 40
	stepShift = placeBits - 22
	markBits  = 9
	mark      = 1<<markBits - 1
)

// PlaceOf returns the place at which [Table.ScanRedis] continues, given a cursor that it has returned.
func PlaceOf(cursor uint64, level uint8) uint64 {
	if level >= VersionShortCursors && cursor < 1<<31 && cursor&mark == mark {
		return cursor >> markBits << stepShift
	}
	return cursor
}

// ScanRedis is [Table.Scan] for the command SCAN, with the same guarantees. Once every member
// understands them, its cursors are below 2^31.
func (t *Table) ScanRedis(ns uint8, cursor uint64, count int, now int64, level uint8) ([][]byte, uint64) {
	keys, next := t.Scan(ns, PlaceOf(cursor, level), count, now)
	if next == 0 || level < VersionShortCursors {
		return keys, next
	}
	// Go on to a place that a short cursor can name.
	step := (next-1)>>stepShift + 1
	end := step << stepShift
	for next != 0 && next < end {
		var more [][]byte
		more, next = t.Scan(ns, next, 1, now)
		for _, key := range more {
			if t.Cursor(ns, key) < end {
				keys = append(keys, key)
			}
		}
	}
	if end == 1<<placeBits {
		return keys, 0
	}
	return keys, step<<markBits | mark
}
