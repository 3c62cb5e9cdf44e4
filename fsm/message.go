package fsm

import "slices"

// MessageFunc is told of an [OpMessage], whose slices it must not keep, and of its entry's time.
type MessageFunc func(message *Effect, at int64)

// OnMessage adds a function that is called on raft's goroutine for each message of an entry that has
// taken effect. That includes the old entries that a node applies when it starts or catches up.
func (f *FSM) OnMessage(fn MessageFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onMessage = append(slices.Clip(f.onMessage), fn)
}

func (f *FSM) announce(e *entry) {
	f.mu.Lock()
	listeners := f.onMessage
	f.mu.Unlock()
	for d := e.effects(0); len(d.rest) > 0; {
		d.mustNext()
		if message := d.effect; message.Op == OpMessage {
			for _, fn := range listeners {
				fn(&message, e.At)
			}
		}
	}
}
