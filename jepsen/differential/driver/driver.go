// Package driver plays seeded calls on a leader and a follower without Raft, and writes a transcript
// of all that they do. The same seed on the same code gives the same transcript.
//
// Odd seeds take their calls from grammar.txt. Even seeds play cases of resp/testdata/scripts, with
// lines left out or repeated and with faults in between. Both sometimes damage a call's arguments.
//
// A line is steps separated by " ; ". "20x " before a line repeats it, with {i} counting from 1. A
// step is a verb of verbs.go, or Redis commands separated by " & ", which are sent as a pipeline.
// $id and $cursor stand for the last ID and the last cursor in a reply.
//
// Cluster time moves only by the verb "@". The nodes' timers run in virtual time, and each step
// waits until all goroutines are idle.
package driver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/tidwall/redcon"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/testutil/memnet"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
	"limitd/resp"
	"limitd/trace"
)

const (
	callsPerSeed = 1000
	maxKey       = 300
)

// users are those of the scripts, and one for each durability.
var users = []auth.User{
	*auth.Anyone,
	{Name: "app", May: auth.MayLimit | auth.MayRead, Policies: []string{"a*"}},
	{Name: "keys", May: auth.MayAll, Keys: []string{"mine:*"}},
	{Name: "operator", May: auth.MayRead | auth.MayAdmin},
	{Name: "support", May: auth.MayPolicy, Policies: []string{"a*"}},
	{Name: "library", May: auth.MayData | auth.MayScript, Keys: []string{"mine:*"}},
	{Name: "no-keys", May: auth.MayData | auth.MayScript, Policies: []string{"*"}},
	{Name: "helpdesk", May: auth.MaySupport | auth.MayRead, Policies: []string{"a*"}},
	{Name: "deploy", May: auth.MayPolicy},
	{Name: "sync", May: auth.Anyone.May, Durability: "sync"},
	{Name: "async", May: auth.Anyone.May, Durability: "async"},
}

const password = "password"

// server is one node with its front end.
type server struct {
	limiter *limiter.Limiter
	service *service.Service
	resp    *resp.Server // nil until it is needed, because making it takes most of a restart
	addr    string
	conns   map[string]net.Conn // by user
}

// player is the state of one seed.
type player struct {
	*cluster
	rng     *rand.Rand
	grammar *grammar
	config  limiter.Config
	async   bool // the nodes' durability
	network memnet.Network
	servers [2]*server // the leader and the follower
	offline *limiter.Offline

	via    int // the index of the server that is called
	user   string
	found  map[string]string // the values of $id and $cursor
	calls  int
	buffer [16 << 10]byte
}

// Play plays one seed and returns the number of its calls. It must run in a bubble of testing/synctest.
func Play(seed uint64, scenarios []Scenario, w io.Writer) (calls int) {
	rng := rand.New(rand.NewPCG(seed, 0))
	p := &player{rng: rng, grammar: newGrammar(rng), user: auth.DefaultUser, found: map[string]string{}}
	p.cluster = &cluster{fsm: fsm.New(nil), out: &transcript{w: w}}
	p.configure()
	p.out.begin(fmt.Sprintf("seed %d (async %v, max_ids %d, max_records_per_key %d, max_log_entries %d)",
		seed, p.async, p.config.MaxIDs, p.config.MaxRecordsPerKey, p.config.MaxLogEntries))
	p.start()
	p.out.end()
	p.play(pick(rng, "leader", "follower"))
	if seed%2 == 0 {
		p.playScenario(scenarios[seed/2%uint64(len(scenarios))])
	} else {
		for line := range strings.SplitSeq(p.grammar.expand("<start>"), ` \n `) {
			p.play(line)
		}
		for end := p.calls + callsPerSeed; p.calls < end; {
			p.play(p.grammar.expand("<line>"))
		}
	}
	p.play("up ; sleep 1s ; stop ; sleep 1m")
	return p.calls
}

func (p *player) playScenario(lines Scenario) {
	if strings.Contains(strings.Join(lines, ""), "regional") {
		p.play("remote on")
	}
	for range 3 {
		faults := pick(p.rng, 0, 5, 30) // in percent
		for i, line := range lines {
			if p.rng.IntN(100) < faults {
				p.play(p.grammar.expand("<fault>"))
			}
			if p.rng.IntN(100) < faults {
				p.play(pick(p.rng, lines[:i+1]...))
			}
			if p.rng.IntN(300) >= faults {
				p.play(line)
			}
		}
		p.play("up ; as default ; level 0 ; free")
	}
}

// configure chooses the seed's settings. The odd durations keep timers from firing at the same
// instant, at which their order would be random.
func (p *player) configure() {
	cfg := limiter.DefaultConfig()
	cfg.AsyncFlush = 10_000_019
	cfg.MaxKey = maxKey
	cfg.MaxIDs = pick(p.rng, cfg.MaxIDs, cfg.MaxIDs, cfg.MaxIDs, 12)
	cfg.MaxRecordsPerKey = pick(p.rng, cfg.MaxRecordsPerKey, cfg.MaxRecordsPerKey, 3)
	cfg.MaxLogEntries = pick(p.rng, cfg.MaxLogEntries, cfg.MaxLogEntries, 4)
	cfg.NoScripts = p.rng.IntN(20) == 0
	cfg.DiskLow = p.diskLow
	cfg.Voters = func() int { return 3 }
	cfg.Log = slog.New(slog.NewTextHandler(p.out, nil))
	if p.rng.IntN(4) == 0 {
		cfg.Trace = func(row trace.Row) { p.out.add(fmt.Sprint("trace ", row.Kind), "%s", asJSON(row)) }
	}
	p.config = cfg
	p.async = p.rng.IntN(3) == 0
	p.syncTime = pick[time.Duration](p.rng, 100_003, 3_000_017)
	p.now.Store(testnode.Start.UnixNano())
	p.level.Store(Level)
	p.offline = limiter.NewOffline(cfg)
}

// start starts both nodes on the present state.
func (p *player) start() {
	accounts := slices.Clone(users)
	for i := range accounts {
		accounts[i].Password = sha256.Sum256([]byte(password))
	}
	for i := range p.servers {
		n := node{cluster: p.cluster, leads: i == 0}
		s := &server{addr: p.network.FreeAddr(), conns: map[string]net.Conn{}}
		p.config.Node = s.addr // a new name, because each process numbers its regional reports from 1
		s.limiter = limiter.New(p.config, p.fsm, n, n)
		cfg := service.Config{Users: accounts, MaxKey: maxKey, MaxHold: 90 * 24 * time.Hour, Async: p.async, Log: p.config.Log}
		s.service = service.New(cfg, s.limiter, n)
		p.servers[i] = s
	}
	p.leader = p.servers[0].limiter
}

// stop notes the nodes' statistics and stops them.
func (p *player) stop() {
	for _, s := range slices.Backward(p.servers[:]) {
		l := s.limiter
		p.out.add("stats", "%s", asJSON([]any{l.Stats(), l.PolicyStats(), l.UnsupportedCommands(), l.IDUsage(limiter.OwnerOf(p.user))}))
		if s.resp != nil {
			s.resp.Close()
		}
		l.Close()
		synctest.Wait()
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// settle waits until the nodes are idle and have compiled the document.
func (p *player) settle() {
	time.Sleep(time.Duration(1 + p.rng.IntN(200_000)))
	synctest.Wait()
	for _, s := range p.servers {
		s.limiter.Policies()
	}
}

func (p *player) play(line string) {
	times, line := leadingNumber(line, "x ")
	for i := 1; i <= times; i++ {
		each := line
		if times > 1 {
			each = strings.NewReplacer("{i}", strconv.Itoa(i), "{iiii}", fmt.Sprintf("%04d", i), "{ip}", fmt.Sprintf("100.%d.%d.1", 64+i/256, i%256)).Replace(line)
		}
		for step := range strings.SplitSeq(each, " ; ") {
			step = strings.TrimSpace(step)
			if step != "" {
				p.step(step)
			}
		}
	}
}

func (p *player) step(text string) {
	for name := range variables {
		text = strings.ReplaceAll(text, name, cmp.Or(p.found[name], "0"))
	}
	name, rest, _ := strings.Cut(text, " ")
	verb := verbs[name]
	switch {
	case verb != nil:
		p.out.begin(text)
		verb(p, words(rest))
	case strings.Contains(text, " & ") && p.racy():
		p.play(strings.ReplaceAll(text, " & ", " ; "))
		return
	default:
		var pipeline [][]string
		for command := range strings.SplitSeq(text, " & ") {
			pipeline = append(pipeline, p.mutate(words(command), 40))
		}
		p.out.begin(fmt.Sprintf("%s via %s: %q", p.user, []string{"leader", "follower"}[p.via], pipeline))
		p.out.add("reply", "%q", withoutProcessFields(p.send(pipeline...)))
		p.calls += len(pipeline)
	}
	p.settle()
	p.out.end()
}

// processField matches the fields of INFO that differ between two runs of one binary. infoLength
// matches the length of that reply, which depends on them.
var (
	processField = regexp.MustCompile(`\n(process_id|run_id|used_memory\w*|go_heap_allocs|mem_fragmentation_ratio|used_cpu_\w+):[^\r]*`)
	infoLength   = regexp.MustCompile(`\$\d+(\r\n# [A-Z])`)
)

// withoutProcessFields removes the values of those fields, and keeps their names.
func withoutProcessFields(replies []byte) []byte {
	if !processField.Match(replies) {
		return replies
	}
	return infoLength.ReplaceAll(processField.ReplaceAll(replies, []byte("\n$1:")), []byte("$$$1"))
}

// racy reports whether a call can start background work, which would race with the rest of a pipeline:
// a regional report, or the cancellation of a hold that is in doubt.
func (p *player) racy() bool { return p.remote.Load() || p.down.Load() || p.inDoubt.Load() }

var word = regexp.MustCompile(`'[^']*'|"(\\.|[^"\\])*"|\S+`)

// words splits at spaces. A word may be in single quotes, or in double quotes with Go's escapes.
func words(text string) []string {
	if !strings.ContainsAny(text, `'"`) {
		return strings.Fields(text)
	}
	all := word.FindAllString(text, -1)
	for i, w := range all {
		if w[0] == '\'' {
			all[i] = strings.Trim(w, "'")
		} else if unquoted, err := strconv.Unquote(w); err == nil {
			all[i] = unquoted
		}
	}
	return all
}

// mutate sometimes drops, replaces, inserts or cuts off arguments. It keeps the first word.
func (p *player) mutate(args []string, oneIn int) []string {
	if len(args) < 2 || p.rng.IntN(oneIn) != 0 {
		return args
	}
	i := 1 + p.rng.IntN(len(args)-1)
	odd := words(p.grammar.expand("<odd>"))[0]
	switch p.rng.IntN(5) {
	case 0:
		return slices.Delete(args, i, i+1)
	case 1:
		return slices.Insert(args, i, odd)
	case 2:
		return args[:i]
	}
	args[i] = odd
	return args
}

// variables find their values in replies.
var variables = map[string]*regexp.Regexp{
	"$id":     regexp.MustCompile(`\nid\r\n\$\d+\r\n(\w+)`),
	"$cursor": regexp.MustCompile(`(?:^\*2|\ncursor)\r\n(?:\$\d+\r\n|:)(\d+)`),
}

// send returns the replies to a pipeline, on the present user's connection to the present node.
func (p *player) send(pipeline ...[]string) (replies []byte) {
	s := p.servers[p.via]
	if s.resp == nil {
		s.resp = resp.NewFrontEnd(resp.Config{MaxKey: maxKey, Trace: true, Logger: p.config.Log}, s.service)
		go s.resp.Serve(must(p.network.Listen(context.Background(), s.addr)))
	}
	conn := s.conns[p.user]
	if conn == nil {
		conn = must(p.network.Dial(context.Background(), s.addr, time.Time{}))
		s.conns[p.user] = conn
		p.send([]string{"AUTH", p.user, password})
	}
	var request []byte
	for _, args := range pipeline {
		request = redcon.AppendAny(request, args)
	}
	conn.SetDeadline(time.Now().Add(3*time.Second + 7))
	_, err := conn.Write(request)
	for left, read := len(pipeline), 0; left > 0 && err == nil; {
		if size, _ := redcon.ReadNextRESP(replies[read:]); size > 0 {
			left, read = left-1, read+size
			continue
		}
		var n int
		n, err = conn.Read(p.buffer[:])
		replies = append(replies, p.buffer[:n]...)
	}
	if err != nil { // a command waits for long, or has closed the connection
		conn.Close()
		delete(s.conns, p.user)
	}
	for name, pattern := range variables {
		if match := pattern.FindSubmatch(replies); match != nil {
			p.found[name] = string(match[1])
		}
	}
	return replies
}
