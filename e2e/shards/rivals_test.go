//go:build shards

package shards

import (
	"fmt"
	"syscall"
	"testing"

	"limitd/e2e/framework"
)

// race lets two commands record a split on the same version of the map. Only one may succeed, and race returns its index.
func (r *rig) race(count int, sources, targets [2]*shard) int {
	r.t.Helper()
	var commands [2]*framework.Process
	var held [2]step
	for i := range commands {
		commands[i] = r.startSplit(sources[i], targets[i])
		held[i] = r.runTo(commands[i], fmt.Sprintf("before SET planned/%d at a", count))
		r.signal(commands[i], syscall.SIGSTOP) // or it would time out, and send the step again
	}
	held[0].pass <- true
	held[1].pass <- true
	for _, command := range commands {
		r.runTo(command, fmt.Sprintf("after SET planned/%d at a", count)).pass <- true
	}
	for _, command := range commands {
		r.signal(command, syscall.SIGCONT)
	}
	if r.finish(commands[0]) {
		r.fails(commands[1], "another")
		return 0
	}
	r.fails(commands[0], "another")
	r.succeeds(commands[1])
	return 1
}

func TestTwoSplitsAtOnce(t *testing.T) {
	t.Run("the same, and then of two shards", func(t *testing.T) {
		r := startRig(t)
		a, b := r.shards[0], r.addNodes()
		r.race(2, [2]*shard{a, a}, [2]*shard{b, b})
		r.succeeds(r.startSplit(a, b))
		r.checkSettled(r.shards, 0, 0, 1, 1)

		sources, targets := [2]*shard{a, b}, [2]*shard{r.addNodes(), r.addNodes()}
		won := r.race(3, sources, targets)
		r.succeeds(r.startSplit(sources[1-won], targets[1-won]))
		r.checkSettled([]*shard{a, b, targets[won], targets[1-won]}, 0, 2+won, 1, 3-won)
	})
	t.Run("to two targets, and then to one", func(t *testing.T) {
		r := startRig(t)
		a, targets := r.shards[0], [2]*shard{r.addNodes(), r.addNodes()}
		won := r.race(2, [2]*shard{a, a}, targets)
		sources, spare := [2]*shard{a, targets[won]}, targets[1-won]
		r.fails(r.startSplit(spare, a), "does not name that cluster")
		r.checkSettled(sources[:], 0, 0, 1, 1)

		won = r.race(3, sources, [2]*shard{spare, spare})
		r.fails(r.startSplit(sources[1-won], spare), "give empty nodes")
		r.checkSettled(append(sources[:], spare), 0, 2-2*won, 1, 1+won)
	})
}

// Each command hangs one step later than the one before. Their steps arrive when a last one has completed the split.
func TestOvertakenCommandsChangeNothing(t *testing.T) {
	for _, durability := range []string{"sync", "async"} {
		t.Run(durability, func(t *testing.T) {
			r := startRig(t, "--durability", durability)
			a, b, c := r.shards[0], r.addNodes(), r.addNodes()
			r.succeeds(r.startSplit(a, b))
			var late []step
			var commands []*framework.Process
			for _, name := range []string{"SET planned/3 at b", "SET moving/3 at a", "SET moving/3 at c", "LOAD at c", "SET serving/3 at a", "TRIM at b"} {
				command := r.startSplit(b, c)
				late = append(late, r.runTo(command, "before "+name))
				r.signal(command, syscall.SIGSTOP)
				commands = append(commands, command)
				r.fails(r.startSplit(a, c), "another split is unfinished")
				r.probe(r.hasty, r.shards)
			}
			r.succeeds(r.startSplit(b, c))
			r.AwaitProgress()
			for i, command := range commands {
				late[i].pass <- true
				r.signal(command, syscall.SIGCONT)
				r.finish(command)
				r.checkSettled(r.shards, 0, 0, 1, 2)
			}
		})
	}
}

func (r *rig) signal(p *framework.Process, sig syscall.Signal) {
	if err := p.Cmd.Process.Signal(sig); err != nil {
		r.t.Fatal(err)
	}
}
