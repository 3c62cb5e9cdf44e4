package request

// Names of the commands on the mirror's switch; see internal/base/switches.
const (
	NameGetSwitches = "mirror.get"
	NamePauseSwitch = "mirror.pause"
	NameSetSwitch   = "mirror.set"
	NameFence       = "mirror.fence"
)

// GetSwitches reads all switches. The reply is a JSON object.
type GetSwitches struct{}

func (q *GetSwitches) layout() (string, []any) { return NameGetSwitches, nil }

// PauseSwitch begins the time in which the switch to limitd with that number is accepted.
type PauseSwitch struct {
	ID     string
	Number int64
}

func (q *PauseSwitch) layout() (string, []any) { return NamePauseSwitch, []any{&q.ID, &q.Number} }

// SetSwitch sets the store that answers.
type SetSwitch struct {
	ID     string
	Number int64
	Store  string
}

func (q *SetSwitch) layout() (string, []any) {
	return NameSetSwitch, []any{&q.ID, &q.Number, &q.Store}
}

// Fence aborts a transaction that copies keys from Redis, if the switch has moved on.
type Fence struct {
	ID     string
	Number int64
	State  string // FencePaused or FenceRedis
}

const (
	FencePaused = "paused" // the pause for the number must still last
	FenceRedis  = "redis"  // there must be no pause, and no higher number
)

func (q *Fence) layout() (string, []any) { return NameFence, []any{&q.ID, &q.Number, &q.State} }
