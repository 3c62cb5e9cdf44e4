package proxy

// Some libraries, such as rate-limit-redis, send SCRIPT LOAD once at their start, and never limit if that
// fails. So if the cluster cannot take a script, the proxy keeps it and answers with its hash.
//
// Not every client reloads after NOSCRIPT, so the hash must work from then on. While the proxy keeps a
// script, it sends each EVALSHA of it as an EVAL, and tries to load it with that client's login. Nobody may
// have checked the login of the client that sent the script, but only a client that names the hash uses it.

import (
	"bytes"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/internal/store/script"
	"limitd/internal/wire"
)

// maxKeptScripts bounds the kept sources to 16 MiB. None is evicted: a further SCRIPT LOAD gets its error.
const maxKeptScripts = 256

// keptScripts holds the scripts for which the proxy has answered, and which it has not loaded yet.
type keptScripts struct {
	count atomic.Int32
	bySHA sync.Map   // of *keptScript
	mu    sync.Mutex // of keep
}

type keptScript struct {
	sha     string
	source  []byte
	loading atomic.Bool
}

// keep adds a script and returns its hash, unless it is invalid or there is no room.
func (k *keptScripts) keep(source []byte) (sha string, ok bool) {
	sha = script.SHA(source)
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, kept := k.bySHA.Load(sha); kept {
		return sha, true
	}
	if k.count.Load() >= maxKeptScripts {
		return "", false
	}
	if _, err := script.Compile(source); err != nil { // also if it exceeds script.MaxSource
		return "", false
	}
	k.count.Add(1)
	k.bySHA.Store(sha, &keptScript{sha: sha, source: bytes.Clone(source)})
	return sha, true
}

// answerLoad returns a command's reply, or the hash if that is a temporary error of SCRIPT LOAD.
func (k *keptScripts) answerLoad(args [][]byte, reply []byte) []byte {
	if len(args) != 3 || !wire.Is(args[0], "script") || !wire.Is(args[1], "load") {
		return reply
	}
	switch code, _, _ := bytes.Cut(reply, []byte(" ")); string(code) {
	case "-CLUSTERDOWN", "-TRYAGAIN", "-LOADING", "-BUSY", "-INDOUBT":
		if sha, ok := k.keep(args[2]); ok {
			return redcon.AppendBulkString(nil, sha)
		}
	}
	return reply
}

// answerLoads applies answerLoad to a node's replies. It changes nothing unless each command has exactly one
// reply of a type that RESP2 has, as errors do.
func (k *keptScripts) answerLoads(commands, replies []byte) []byte {
	var out []byte
	rest := replies
	for args := range eachCommand(commands) {
		size, _ := redcon.ReadNextRESP(rest)
		if size == 0 {
			return replies
		}
		out = append(out, k.answerLoad(args, rest[:size])...)
		rest = rest[size:]
	}
	if len(rest) > 0 {
		return replies
	}
	return out
}

// supplyKeptScripts replaces each EVALSHA of a kept script in the next batch with an EVAL.
func (s *session) supplyKeptScripts() {
	if s.p.scripts.count.Load() == 0 {
		return
	}
	if s.doubt > 0 {
		return // all copies of a batch must be the same
	}
	in := &s.in
	for i, at := 0, 0; i < len(in.sizes) && at < link.MaxBatch; i++ {
		end := at + in.sizes[i]
		if eval := s.asEval(in.buf[at:end]); eval != nil {
			in.buf = slices.Replace(in.buf, at, end, eval...)
			in.whole += len(eval) - in.sizes[i]
			in.sizes[i] = len(eval)
		}
		at += in.sizes[i]
	}
}

// asEval returns nil unless a command is the EVALSHA or EVALSHA_RO of a kept script. It then begins to load
// the script, and returns the command with the source.
func (s *session) asEval(command []byte) []byte {
	var room [8][]byte
	_, args, _, _, _ := redcon.ReadNextCommand(command, room[:0])
	if len(args) < 3 {
		return nil
	}
	if !wire.Is(args[0], "evalsha") && !wire.Is(args[0], "evalsha_ro") {
		return nil
	}
	found, ok := s.p.scripts.bySHA.Load(wire.Lowered(args[1]))
	if !ok {
		return nil
	}
	kept := found.(*keptScript)
	if !s.p.nodes.View().InOutage() && !kept.loading.Swap(true) {
		login := sessionState{login: s.state.login, loginHash: s.state.loginHash}
		s.p.running.Go(func() { s.p.load(kept, login) })
	}
	args[0] = append([]byte("EVAL"), args[0][len("evalsha"):]...)
	args[1] = kept.source
	return appendArgs(nil, args)
}

// load sends SCRIPT LOAD in a session of its own, and forgets the script if that succeeds. An EVAL is
// not enough, because the cluster evicts its script when others are evaluated.
func (p *Proxy) load(kept *keptScript, login sessionState) {
	noClient, _ := net.Pipe()
	noClient.Close()
	s := newSession(p, noClient)
	s.state = login
	s.in.buf = appendArgs(nil, [][]byte{[]byte("SCRIPT"), []byte("LOAD"), kept.source})
	s.in.parse()
	loaded := false
	if len(s.in.sizes) > 0 && p.seats.take(s, p.cfg.MaxClients) {
		loaded = s.deliver() == nil && bytes.HasPrefix(s.reply.Replies, []byte("$"))
		s.own.discard()
		s.mem.Hold(0)
		p.seats.leave(s)
	}
	if !loaded {
		kept.loading.Store(false)
		return
	}
	p.scripts.bySHA.Delete(kept.sha)
	p.scripts.count.Add(-1)
}
