package resp

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/base/glob"
	"limitd/internal/service"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/internal/wire"
	"limitd/limiter"
)

// A script in testdata/scripts runs against the real limiter, once through the leader and
// once through a follower, in both durability modes. The expected replies are written by hand.
//
//	== name              a new case, with empty state
//	use 02-otp           apply a file of examples/policies
//	| text               a line of a document, applied at the next other line
//	@ 90s                move the clock
//	as NAME; down; up    change the user; lose and regain the quorum
//	COMMAND -> REPLY     in the reply, * is any text; at_ms is left out
//	COMMAND => REPLY     the same for a denial that must record a cost
//	25x A -> R ; B -> S  repeat, with {i} counting from 1 and {ip} in a new /24 each time
//
// No other denial or error may write a log entry, except that EVAL caches its script.
func TestScripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/scripts/*.txt")
	unused, _ := filepath.Glob("../examples/policies/*.toml")
	if len(files) == 0 || len(unused) < 19 {
		t.Fatalf("%d scripts and %d examples", len(files), len(unused))
	}
	for _, file := range files {
		text := testenv.ReadFile(t, file)
		unused = slices.DeleteFunc(unused, func(f string) bool {
			return strings.Contains(text, "\nuse "+strings.TrimSuffix(filepath.Base(f), ".toml"))
		})
		for _, script := range strings.Split("\n"+text, "\n== ")[1:] {
			name, lines, _ := strings.Cut(script, "\n")
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(testnode.Start))
					newScripted(t, false).run(lines)
					newScripted(t, true).durable(true).run(lines)
					if !testenv.Quick() {
						newScripted(t, true).run(lines)
						newScripted(t, false).durable(true).run(lines)
					}
				})
			})
		}
	}
	if len(unused) > 0 {
		t.Errorf("no script tests %q", unused)
	}
}

var scriptUsers = map[string]*User{
	"default":  auth.Anyone,
	"app":      {Name: "app", May: MayLimit | MayRead, Policies: []string{"a*"}},
	"keys":     {Name: "keys", May: auth.MayAll, Keys: []string{"mine:*"}},
	"operator": {Name: "operator", May: MayRead | MayAdmin},
	"support":  {Name: "support", May: MayPolicy, Policies: []string{"a*"}},
	"library":  {Name: "library", May: MayData | MayScript, Keys: []string{"mine:*"}},
	"no-keys":  {Name: "no-keys", May: MayData | MayScript, Policies: []string{"*"}},
	"no-data":  {Name: "no-data", May: MayScript},
	"helpdesk": {Name: "helpdesk", May: MaySupport | MayRead, Policies: []string{"a*"}},
	"deploy":   {Name: "deploy", May: MayPolicy},
}

type scripted struct {
	*session
	t        *testing.T
	cluster  *testnode.Cluster
	follower bool
	async    bool
}

func newScripted(t *testing.T, follower bool) *scripted {
	s := &scripted{&session{}, t, testnode.New(t, nil), follower, false}
	return s.durable(false)
}

// durable connects to a node whose limits.durability is async or sync.
func (s *scripted) durable(async bool) *scripted {
	l := map[bool]*limiter.Limiter{false: s.cluster.Leader, true: s.cluster.Follower}[s.follower]
	cfg := Config{Logger: quiet()}
	s.async = async
	s.use(NewFrontEnd(cfg, service.New(service.Config{MaxKey: cfg.withDefaults().MaxKey, Async: async}, l, newFakeAdmin())))
	return s
}

func (s *scripted) run(script string) {
	document := ""
	for line := range strings.SplitSeq(script, "\n") {
		if text, ok := strings.CutPrefix(line, "|"); ok {
			document += text + "\n"
			continue
		}
		if document != "" {
			s.apply(document)
			document = ""
		}
		times := 1
		if n, _ := fmt.Sscanf(line, "%dx", &times); n == 1 {
			_, line, _ = strings.Cut(line, " ")
		}
		for i := 1; i <= times && line != "" && line[0] != '#'; i++ {
			each := strings.NewReplacer("{i}", strconv.Itoa(i), "{iiii}", fmt.Sprintf("%04d", i), "{ip}", fmt.Sprintf("100.%d.%d.1", 64+i/256, i%256))
			for step := range strings.SplitSeq(each.Replace(line), " ; ") {
				s.step(step)
			}
		}
	}
}

func (s *scripted) apply(document string) {
	s.cluster.Remote.Store(strings.Contains(document, "regional"))
	if reply := s.do("RL.POLICY", "SET", document); reply[0] != ':' {
		s.t.Fatal(reply)
	}
}

func (s *scripted) step(line string) {
	switch verb, rest, _ := strings.Cut(line, " "); verb {
	case "use":
		s.apply(testenv.ReadFile(s.t, "../examples/policies/"+rest+".toml"))
	case "as":
		s.become(scriptUsers[rest])
	case "down", "up":
		s.commit()
		s.cluster.Down.Store(verb == "down")
	case "@":
		d, err := time.ParseDuration(rest)
		if err != nil {
			s.t.Fatal(err)
		}
		s.cluster.Advance(d)
	default:
		records := strings.Contains(line, " => ")
		command, want, _ := strings.Cut(strings.Replace(line, " => ", " -> ", 1), " -> ")
		parser := wire.Parser{Bounds: s.srv.pool.bounds}
		args, _, err := parser.Next([]byte(command+"\n"), nil)
		if err != nil {
			s.t.Fatal(err)
		}
		var words []string
		for _, arg := range args {
			words = append(words, string(arg))
		}
		if s.follower || slices.Contains(readCommitted, verb) {
			s.commit()
		}
		before := s.cluster.FSM.Applied()
		_, reply := redcon.ReadNextRESP([]byte(s.do(words...)))
		got := flatten(reply, true)
		if !matchesReply(want, got) {
			s.t.Fatalf("%s (follower: %v, async: %v)\n got %s\nwant %s", command, s.follower, s.async, got, want)
		}
		denied := strings.HasPrefix(verb, "RL.") && strings.HasPrefix(got, "0 ")
		wrote := s.cluster.FSM.Applied() != before
		if (denied || reply.Type == redcon.Error && !strings.HasPrefix(verb, "EVAL")) && wrote != records && !s.async {
			s.t.Fatalf("%s replied %s; wrote an entry: %v", command, got, wrote)
		}
	}
}

// readCommitted lists the commands that answer from committed state.
var readCommitted = []string{"SCAN", "DBSIZE", "MEMORY", "INFO", "RL.USAGE", "RL.KEYS", "RL.PREFIXES"}

// commit waits for the calls that were answered early.
func (s *scripted) commit() {
	if !s.srv.svc.Confirm(&s.receipts, time.Minute) {
		s.t.Fatal("writes were lost")
	}
}

var literalInGlob = regexp.MustCompile(`[\[?\\]`)

func matchesReply(want, got string) bool {
	return glob.Match([]byte(literalInGlob.ReplaceAllString(want, `\$0`)), []byte(got))
}

// flatten writes a reply on one line. An empty string is "-".
func flatten(r redcon.RESP, outermost bool) string {
	switch {
	case r.Type == redcon.Bulk && r.Data == nil:
		return "nil"
	case r.Type != redcon.Array:
		return cmp.Or(r.String(), "-")
	}
	var items []string
	r.ForEach(func(item redcon.RESP) bool {
		if isTime := item.Type == redcon.Integer && len(item.Data) == 13; !isTime {
			items = append(items, flatten(item, false))
		}
		return true
	})
	if outermost && items != nil {
		return strings.Join(items, " ")
	}
	return "[" + strings.Join(items, " ") + "]"
}
