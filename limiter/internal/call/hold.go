package call

// Hold names a hold. With TakeAll or Check it asks to reserve; with Settle it says how.
type Hold struct {
	Name []byte // at most MaxID bytes; each owner has its own names
	TTL  int64  // ns; when reserving or renewing

	Action  Action
	Outcome Outcome
	Costs   []ActualCost // of a commit; none: what was held

	Overrun, Late bool // answer: the commit charged more than was held, or after expiry
}

// Action is what a Settle call does.
type Action uint8

const (
	Commit Action = iota
	Cancel
	Renew
	Abandon // Cancel, which also uses up an unknown name
)

// Outcome is how the work of a committed hold ended.
type Outcome uint8

const (
	NoOutcome Outcome = iota
	Success
	Failure
)

// ActualCost is a cost that a commit reports.
type ActualCost struct {
	For   string // CostOfCall, CostOfNext, or the name of a rule's cost attribute
	Units int64
}

const (
	CostOfCall = ""  // COST n
	CostOfNext = "#" // one number of COSTS
)

// Reserves reports whether the call creates a hold if it is admitted.
func (c *Call) Reserves() bool { return c.Op != Settle && NamesHold(c) }

// NamesHold reports whether a call reserves or settles a hold.
func NamesHold(c *Call) bool { return c.Body != nil && len(c.Body.Hold.Name) > 0 }
