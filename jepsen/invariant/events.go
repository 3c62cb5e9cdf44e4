package invariant

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const keptEvents = 10_000 // a reader that is further behind may miss some

// notifying admits one call in a period, so every admission raises one event.
const notifying = `policy.notifying.rule = [{name = "r", by = "u", limits = "fixed:1/year", notify = [100]}]`

// reader is a client's place in the event feed.
type reader struct {
	name  string
	after int64
}

// eventsTurn raises a threshold event and a ban event on new keys; creditsTurn raises others.
// It then reads on to the end of the feed, each page at a random node.
func eventsTurn(c *client) bool {
	key, banned := c.unique(), c.unique()
	exhaust := func(c *client) { c.do("exhaust", key, 7, command("RL.CHECK notifying u=%s", key)) }
	wait := c.writeBeside(exhaust)
	defer wait()
	exhaust(c)
	ban := c.do("ban", banned, 0, command("RL.BAN ADD notifying u=%s TTL 1m", banned))
	if c.reader.name == "" {
		c.reader.name = c.unique()
	}
	for {
		c.move()
		page := c.record("events", c.reader.name, 3, pageNumbers, command("RL.EVENTS AFTER %d COUNT 20", c.reader.after))
		if !page.ok() {
			return false
		}
		if c.reader.after = page.Values[0]; page.Values[1] == 0 {
			return ban.ok()
		}
	}
}

// field returns a value from a reply of names and values.
func field(reply any, name string) any {
	pairs, _ := reply.([]any)
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i] == name {
			return pairs[i+1]
		}
	}
	return nil
}

// pageNumbers reduces a page to next, more, the number of missed classes, and the ID and the
// key of each event. The key of a policy event is 0.
func pageNumbers(reply any) []int64 {
	missed, _ := field(reply, "missed").([]any)
	events, _ := field(reply, "events").([]any)
	all := numbers([]any{field(reply, "next"), field(reply, "more"), int64(len(missed))})
	for _, e := range events {
		id, _ := field(e, "id").(int64)
		key, _ := strconv.ParseInt(strings.TrimPrefix(fmt.Sprint(field(e, "key")), "u="), 10, 64)
		all = append(all, id, key)
	}
	return all
}

// eventBounds returns how many events the operations on one key had certainly raised before a
// page was asked for, and how many they can have raised when it was answered.
func eventBounds(causes []Op, page Op) (least, most int) {
	acknowledged := map[string]bool{} // IDs of grants
	for _, o := range causes {
		raised := o.F == "ban" && o.ok() || o.F == "exhaust" && o.yes()
		if o.From < page.To && (raised || !o.ok() || o.F == "grant" && o.granted()) {
			most++
		}
		if o.To < page.From && (raised || o.F == "grant" && o.ok() && !acknowledged[o.Name]) {
			acknowledged[o.Name] = true
			least++
		}
	}
	return least, most
}

// checkEvents compares what each reader has seen with the causes, and with the other readers.
func checkEvents(ops []Op) (r Result) {
	causes, pages := map[string][]Op{}, map[string][]Op{}
	for _, o := range ops {
		if o.F == "events" && o.ok() {
			pages[o.Name] = append(pages[o.Name], o)
		} else if (o.F == "grant" || o.F == "exhaust" || o.F == "ban") && !o.failed() {
			causes[o.key()] = append(causes[o.key()], o)
		}
	}
	keyOf := map[int64]int64{}
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		checkReader(&r, pages[name], causes, keyOf)
	}
	return r
}

func checkReader(r *Result, pages []Op, causes map[string][]Op, keyOf map[int64]int64) {
	var last, caughtUp int64
	seen, keys := map[string]int{}, slices.Sorted(maps.Keys(causes))
	for _, page := range pages {
		next, more, missed := page.Values[0], page.Values[1], page.Values[2]
		if next-caughtUp > keptEvents {
			return
		}
		for event := range slices.Chunk(page.Values[3:], 2) {
			id, key := event[0], event[1]
			other, known := keyOf[id]
			r.require(id > last, "event %d follows %d in %v", id, last, page)
			r.require(!known || other == key, "event %d is on key %d in %v, and on %d for another reader", id, key, page, other)
			last, keyOf[id] = id, key
			if name := strconv.FormatInt(key, 10); key != 0 {
				seen[name]++
				_, most := eventBounds(causes[name], page)
				r.require(seen[name] <= most, "repeated: event %d is number %d on key %d, after %v", id, seen[name], key, causes[name])
			}
		}
		r.require(next >= last && (missed == 0 || more == 1), "the feed has lost events up to %d: %v", last, page)
		if last = next; more == 1 {
			continue
		}
		caughtUp = next
		for _, key := range keys {
			if least, _ := eventBounds(causes[key], page); least > 0 {
				r.require(seen[key] >= least, "lost: a reader has %d events on key %s at the end of the feed, %v, after %v", seen[key], key, page, causes[key])
			}
		}
	}
}
