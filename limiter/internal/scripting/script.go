package scripting

import (
	"bytes"
	"slices"
	"time"

	"limitd/internal/store/data"
	"limitd/internal/store/script"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
)

// scripts is what the leader keeps about scripts between rounds. None of it is replicated.
//
// Runaway scripts get a tenth of the leader's time: after that, a script that is not known
// to finish is stopped early.
type scripts struct {
	vm       *script.VM
	host     host
	programs map[string]*program
	bytes    int
	paidUpAt int64 // cluster time by which past runaways have had their share
}

type program struct {
	*script.Program
	sha      []byte
	excerpt  string
	finishes bool // by its last run

	functions map[string]*program // of a library: those that have been called
}

const (
	quickSteps   = 5000                          // the budget of a script that is stopped early
	runawayCost  = int64(250 * time.Millisecond) // ten times what one takes
	runawayBurst = 20
)

// shaOf returns the hash of the script that a call runs, in lower case.
func shaOf(c *call.Call) []byte {
	name := c.Body.Args[1]
	if call.CommandOf(c).Script == call.BySource {
		return []byte(script.SHA(name))
	}
	if slices.ContainsFunc(name, func(c byte) bool { return 'A' <= c && c <= 'F' }) {
		return bytes.ToLower(name)
	}
	return name
}

// keyCount reads the number of keys from the arguments of EVAL or FCALL, or returns the text of an error.
func keyCount(args [][]byte, notInteger string) (keys int64, problem string) {
	keys, ok := data.ParseInt(args[1])
	switch {
	case !ok:
		return 0, notInteger
	case keys < 0:
		return 0, "ERR Number of keys can't be negative"
	case keys > int64(len(args)-2):
		return 0, "ERR Number of keys can't be greater than number of args"
	}
	return keys, ""
}

// eval takes the arguments of EVAL or EVALSHA.
func (r *Runner) eval(c *call.Call, args [][]byte) call.Reply {
	keys, problem := keyCount(args, "ERR value is not an integer or out of range")
	if problem != "" {
		return data.Error(problem)
	}
	sha, source := shaOf(c), args[0]
	cached := r.hasScript(sha)
	if call.CommandOf(c).Script == call.BySHA {
		if !cached {
			return data.Error("NOSCRIPT No matching script. Please use EVAL.")
		}
		if r.scripts.programs[string(sha)] == nil {
			source = r.scriptSource(sha)
		}
	}
	p, err := r.compiled(sha, source)
	if err != nil {
		return data.Error(err.Error())
	}
	if !cached { // it runs even if there is no room to cache it
		r.tx.Try(func() error { return r.cacheScript(evaluatedScripts, sha, source) })
	}
	return r.runScript(c, p, args[2:2+keys], args[2+keys:]).Reply
}

// runScript discards the script's writes if it fails. They stay if it only returns an error reply.
//
// Budgets, as a script meets them:
//
//   - An instruction is a statement, a call, or a pass of a loop. The two heaviest commands of a
//     run do not count, so a script can read, trim or delete a collection of any allowed size. A
//     table is charged for each entry that is added, whatever its key. Deleting an entry returns no
//     memory to the budget.
//   - A script over its budget gets an error that pcall cannot catch. Other calls wait while a
//     script runs, so slow scripts are spaced out. The leader tolerates 20 runs over budget at
//     once, and then four a second. Above that rate, only scripts whose last run stayed within the
//     budget get all of it. Others, including new scripts, are stopped after 5,000 instructions
//     with -BUSY.
func (r *Runner) runScript(c *call.Call, p *program, keys, args [][]byte) script.Result {
	s, steps := r.scripts, script.MaxSteps
	if s.vm == nil {
		s.vm = script.New()
	}
	if !p.finishes && s.paidUpAt-r.tx.Now >= runawayBurst*runawayCost {
		steps = quickSteps
	}
	s.host.r = r
	s.host.outer = c
	s.host.strayed = nil
	s.host.readOnly = p.ReadOnly || call.CommandOf(c).ReadOnly
	sp := r.tx.Savepoint()
	result := s.vm.Run(p.Program, keys, args, &s.host, steps)
	if failure := r.tx.AfterScript(); failure.Type == call.ReplyError {
		result.Failed = true
		result.Reply = failure
	}
	if s.host.strayed != nil {
		result.Failed = true
		result.Reply = data.Error(s.host.strayed.Error())
	}
	if result.Failed {
		r.tx.Rollback(sp)
	} else {
		r.tx.Release()
	}
	if r.cfg.Observer != nil {
		r.cfg.Observer.Ran(p.sha, p.excerpt, result.Time, result.Type == call.ReplyError)
	}
	p.finishes = !result.OverBudget
	r.tx.AddWork(result.Steps / 4)
	switch {
	case result.OverBudget && steps == quickSteps:
		result.Reply = data.Error("BUSY script stopped early because scripts keep exceeding their budget; nothing was written, retry later")
	case result.OverBudget:
		s.paidUpAt = max(s.paidUpAt, r.tx.Now) + runawayCost*int64(max(1, result.Steps/script.MaxSteps))
		r.tx.AddWork(state.RoundWork)
	}
	return result
}

// maxCompiled bounds the sources whose compiled form the leader keeps, in bytes.
const maxCompiled = 4 << 20

// compiled returns a script that is ready to run. source is needed only the first time.
func (r *Runner) compiled(sha, source []byte) (*program, error) {
	return r.compiledBy(script.Compile, sha, source)
}

// compiledBy returns the program that is kept under a name, after compiling it if there is none.
func (r *Runner) compiledBy(compile func([]byte) (*script.Program, error), name, source []byte) (*program, error) {
	s := r.scripts
	if p := s.programs[string(name)]; p != nil {
		return p, nil
	}
	r.tx.AddWork(1024 + 8*len(source))
	p, err := compile(source)
	if err != nil {
		return nil, err
	}
	s.bytes += 1024 + len(source)
	if s.bytes > maxCompiled || s.programs == nil {
		s.programs = map[string]*program{}
		s.bytes = 0
	}
	s.programs[string(name)] = &program{Program: p, sha: bytes.Clone(name), excerpt: excerptOf(source)}
	return s.programs[string(name)], nil
}
