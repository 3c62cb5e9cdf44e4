package engine

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/store/data"
	"limitd/internal/store/script"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// Names of the [Command] operations on scripts. Their arguments are those of Redis.
const (
	CommandEval         = "eval"
	CommandEvalSHA      = "evalsha"
	CommandEvalRO       = "eval_ro"
	CommandEvalSHARO    = "evalsha_ro"
	CommandScriptLoad   = "script.load"
	CommandScriptExists = "script.exists"
	CommandScriptFlush  = "script.flush"
)

func init() {
	for name, cmd := range map[string]*command{
		CommandEval:         {args: 2, script: bySource, frees: true},
		CommandEvalSHA:      {args: 2, script: bySHA, frees: true},
		CommandEvalRO:       {args: 2, script: bySource, readOnly: true},
		CommandEvalSHARO:    {args: 2, script: bySHA, readOnly: true},
		CommandScriptLoad:   {args: 1, run: (*Round).loadScript},
		CommandScriptExists: {readOnly: true, run: (*Round).scriptsExist},
		CommandScriptFlush:  {needs: auth.MayAdmin, run: (*Round).flushScripts},
	} {
		if cmd.since, cmd.needs = fsm.VersionTxn, cmp.Or(cmd.needs, auth.MayScript); cmd.run == nil {
			cmd.run = (*Round).eval
		}
		commands[name] = cmd
	}
}

// naming says how a command's first argument names the script to run.
type naming uint8

const (
	bySource naming = iota + 1
	bySHA
)

// scripts is what the leader keeps about scripts between rounds. None of it is replicated.
//
// Runaway scripts get a tenth of the leader's time: after that, a script that is not known
// to finish is stopped early.
type scripts struct {
	vm       *script.VM
	host     scriptHost
	programs map[string]*program
	bytes    int
	paidUpAt int64 // cluster time by which past runaways have had their share
}

type program struct {
	*script.Program
	finishes bool // by its last run
}

const (
	quickSteps   = 5000
	runawayCost  = int64(250 * time.Millisecond) // ten times what one takes
	runawayBurst = 20
)

// scriptsOff is the error of scripting commands if limits.scripting is false.
const scriptsOff = "ERR scripting is switched off (limits.scripting)"

func (c *Call) scriptSHA() []byte {
	name := c.Body.Args[1]
	if c.command().script == bySource {
		return []byte(script.SHA(name))
	}
	if slices.ContainsFunc(name, func(c byte) bool { return 'A' <= c && c <= 'F' }) {
		return bytes.ToLower(name)
	}
	return name
}

func (r *Round) eval(c *Call, args [][]byte) Reply {
	keys, ok := data.ParseInt(args[1])
	switch {
	case !ok:
		return data.Error("ERR value is not an integer or out of range")
	case keys < 0:
		return data.Error("ERR Number of keys can't be negative")
	case keys > int64(len(args)-2):
		return data.Error("ERR Number of keys can't be greater than number of args")
	}
	sha, source := c.scriptSHA(), args[0]
	cached := r.hasScript(sha)
	if named := c.command().script == bySHA; named && !cached {
		return data.Error("NOSCRIPT No matching script. Please use EVAL.")
	} else if named && r.scripts.programs[string(sha)] == nil {
		source = r.scriptSource(sha)
	}
	p, err := r.compiled(sha, source)
	if err != nil {
		return data.Error(err.Error())
	}
	if !cached {
		r.optionally(c, true, func() { r.cacheScript(c, evaluatedScripts, sha, source) })
	}
	return r.runScript(c, p, args[2:2+keys], args[2+keys:])
}

func (r *Round) runScript(c *Call, p *program, keys, args [][]byte) Reply {
	s, steps := r.scripts, script.MaxSteps
	if s.vm == nil {
		s.vm = script.New()
	}
	if !p.finishes && s.paidUpAt-r.tx.Now >= runawayBurst*runawayCost {
		steps = quickSteps
	}
	s.host.r, s.host.outer, s.host.readOnly = r, c, p.ReadOnly || c.command().readOnly
	sp := r.savepoint()
	result := s.vm.Run(p.Program, keys, args, &s.host, steps)
	if result.Failed && !mutant.On("script-not-rolled-back") {
		r.rollback(sp)
	} else {
		r.tx.Release()
	}
	p.finishes = !result.OverBudget
	r.tx.AddWork(result.Steps / 4)
	switch {
	case result.OverBudget && steps == quickSteps:
		return data.Error("BUSY script stopped early because scripts keep exceeding their budget; nothing was written, retry later")
	case result.OverBudget:
		s.paidUpAt = max(s.paidUpAt, r.tx.Now) + runawayCost*int64(max(1, result.Steps/script.MaxSteps))
		r.tx.AddWork(roundWork)
	}
	return result.Reply
}

// The sources of scripts are replicated, each under its SHA-1, in one of two caches. EVAL
// has its own, so that generated scripts cannot evict those of SCRIPT LOAD. A cache lists
// its scripts, oldest first, under the empty key.
type scriptCache struct {
	ident []byte
	most  int
}

var (
	loadedScripts    = scriptCache{record.LoadedScriptSubkey, 1000}
	evaluatedScripts = scriptCache{record.EvaluatedScriptSubkey, 500}
)

const shaLength = 40

// hasScript reports whether either cache has a script.
func (r *Round) hasScript(sha []byte) (found bool) {
	r.tx.Range(r.tx.Key(record.SystemSpace, sha), func(ident []byte, _ txn.Value) {
		found = found || ident[0] == loadedScripts.ident[0] || ident[0] == evaluatedScripts.ident[0]
	})
	return found && len(sha) == shaLength
}

func (r *Round) scriptSource(sha []byte) []byte {
	source, _, ok := r.tx.Get(r.tx.Key(record.SystemSpace, sha), loadedScripts.ident)
	if !ok {
		source, _, _ = r.tx.Get(r.tx.Key(record.SystemSpace, sha), evaluatedScripts.ident)
	}
	return source
}

func (r *Round) cacheScript(c *Call, cache scriptCache, sha, source []byte) {
	k, list := r.tx.Key(record.SystemSpace, sha), r.tx.Key(record.SystemSpace, nil)
	if _, _, ok := r.tx.Get(k, cache.ident); ok {
		return
	}
	if text := (*dataHost)(r).Room(len(source)); text != "" {
		c.fail(OOM, text)
	}
	evicted := 0
	if all, _, _ := r.tx.Get(list, cache.ident); len(all) >= cache.most*shaLength {
		evicted = shaLength
		r.remove(c, r.tx.Key(record.SystemSpace, all[:shaLength]), cache.ident)
	}
	if r.put(c, k, cache.ident, source, forever); c.Status == OK {
		c.failOn(r.tx.Splice(list, cache.ident, evicted, 0, sha, forever))
	}
}

func (r *Round) loadScript(c *Call, args [][]byte) Reply {
	sha := []byte(script.SHA(args[0]))
	if _, err := r.compiled(sha, args[0]); err != nil {
		return data.Error(err.Error())
	}
	r.cacheScript(c, loadedScripts, sha, args[0])
	return data.Bulk(sha)
}

func (r *Round) scriptsExist(_ *Call, args [][]byte) Reply {
	reply := data.Array()
	for _, sha := range args {
		reply.Items = append(reply.Items, data.Bool(r.hasScript(bytes.ToLower(sha))))
	}
	return reply
}

func (r *Round) flushScripts(c *Call, _ [][]byte) Reply {
	list := r.tx.Key(record.SystemSpace, nil)
	for _, cache := range []scriptCache{loadedScripts, evaluatedScripts} {
		all, _, _ := r.tx.Get(list, cache.ident)
		for sha := range slices.Chunk(slices.Clone(all), shaLength) {
			r.remove(c, r.tx.Key(record.SystemSpace, sha), cache.ident)
		}
		r.remove(c, list, cache.ident)
	}
	return data.OK
}

// maxCompiled bounds the sources whose compiled form the leader keeps, in bytes.
const maxCompiled = 4 << 20

// compiled returns a script that is ready to run. source is needed only the first time.
func (r *Round) compiled(sha, source []byte) (*program, error) {
	s := r.scripts
	if p := s.programs[string(sha)]; p != nil {
		return p, nil
	}
	r.tx.AddWork(1024 + 8*len(source))
	p, err := script.Compile(source)
	if err != nil {
		return nil, err
	}
	if s.bytes += 1024 + len(source); s.bytes > maxCompiled || s.programs == nil {
		s.programs, s.bytes = map[string]*program{}, 0
	}
	s.programs[string(sha)] = &program{Program: p}
	return s.programs[string(sha)], nil
}
