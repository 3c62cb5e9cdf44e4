package rounds

import "limitd/limiter/internal/call"

// Group is tasks that one goroutine submits together. Each is decided, refused or expired by itself.
// The zero value is empty.
type Group struct{ tasks []*Task }

// Stage begins [Loop.Decide] without waiting, for calls that need no policy document to be compiled.
// The caller must then call [Loop.Submit] for the group, and [Task.Await] for each task.
func (l *Loop) Stage(g *Group, t *Task, id *call.BatchID, calls []call.Call, deadline int64) {
	t.resetLocal(id, calls, deadline)
	l.prepare(t)
	g.tasks = append(g.tasks, t)
}

// Submit hands the staged tasks to the rounds, and empties the group.
//
// Those that must queue do so in one step. Their callers get their replies together, so if a round began
// between them, the pacer would next wait for callers who cannot return.
func (l *Loop) Submit(g *Group) {
	queued := g.tasks[:0]
	for _, t := range g.tasks {
		switch l.decideOrChooseQueue(t) {
		case &l.q:
			queued = append(queued, t)
		case &l.backlog:
			l.backlog.pushAll(t)
		}
	}
	l.q.pushAll(queued...)
	clear(g.tasks)
	g.tasks = g.tasks[:0]
}
