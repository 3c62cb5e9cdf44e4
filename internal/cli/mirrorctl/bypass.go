package mirrorctl

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"limitd/internal/proxy/mirror/board"
)

// findBypass looks for clients of Redis that are no proxy, and whose last command is like the mirrored ones.
// The averages reveal them too, but only once the counts have drifted far apart.
func (s *Stores) findBypass(ctx context.Context, r *Report) {
	list, err := s.board.Redis.ClientList(ctx).Result()
	if err != nil || slices.ContainsFunc(r.Proxies, func(p board.Proxy) bool { return p.Unnamed }) {
		r.Notes = append(r.Notes, "Redis does not allow CLIENT LIST or CLIENT SETNAME, so only the averages can reveal a client that bypasses the proxies.")
		return
	}
	const shown = 5
	if found := bypassing(list, r.lastCommands(), r.survey.databases()); len(found) > 0 {
		r.object(Warning, "%d connections bypass the proxies, and send the same commands to Redis: %s",
			len(found), strings.Join(found[:min(shown, len(found))], ", "))
	}
}

// lastCommands returns what CLIENT LIST would show for a client of the same application.
func (r *Report) lastCommands() (names []string) {
	for row := range r.Rows {
		switch first, _, _ := strings.Cut(row, " "); first {
		case "script":
			names = append(names, "eval", "evalsha")
		case "function":
			names = append(names, "fcall")
		case "MULTI":
			names = append(names, "exec")
		default:
			names = append(names, strings.ToLower(first))
		}
	}
	return names
}

func bypassing(list string, commands []string, databases []int) (found []string) {
	for line := range strings.Lines(list) {
		client := map[string]string{}
		for field := range strings.FieldsSeq(line) {
			name, value, _ := strings.Cut(field, "=")
			client[name] = value
		}
		isReplication := strings.ContainsAny(client["flags"], "MS")
		if isReplication || strings.HasPrefix(client["name"], board.ClientName) {
			continue
		}
		db, _ := strconv.Atoi(client["db"])
		if slices.Contains(commands, client["cmd"]) && slices.Contains(databases, db) {
			found = append(found, client["addr"]+" ("+client["cmd"]+")")
		}
	}
	return found
}
