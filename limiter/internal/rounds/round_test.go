package rounds

import (
	"testing"
	"testing/synctest"
)

func TestTransferDoesNotWaitForTheFlush(t *testing.T) {
	withLeader(t, func(t *testing.T, g *leader) {
		g.decide(g.take(true))
		synctest.Wait()
		if g.f.Applied() != 0 {
			t.Fatal("the round has not stayed open")
		}
		g.deposed.Store(true)
		close(g.news)
		synctest.Wait()
		if g.f.Applied() != 1 {
			t.Error("the round is still open")
		}
	})
}
