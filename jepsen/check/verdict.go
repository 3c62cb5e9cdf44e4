package check

import "strings"

// Status is the outcome of a check, or of a whole run.
type Status string

const (
	Valid   Status = "valid"
	Invalid Status = "invalid"
	Unknown Status = "unknown" // could not be decided; the run does not pass
)

// Verdict is the content of verdict.json.
type Verdict struct {
	Status  Status           `json:"status"` // the worst status of the checks
	Checks  []Result         `json:"checks"`
	Figures map[string]int64 `json:"figures"` // listed in the package comment
}

// Noise reports whether nothing but noise kept the run from passing, and describes it in one line.
// Only such a run may be repeated.
func (v Verdict) Noise() (why string, noisy bool) {
	var reasons []string
	for _, c := range v.Checks {
		if c.Status == Valid {
			continue
		}
		if c.Noise == "" {
			return "", false
		}
		reasons = append(reasons, c.Name+": "+strings.ReplaceAll(c.Noise, "\n", " "))
	}
	return strings.Join(reasons, "; "), len(reasons) > 0
}

// Result is what one checker found.
type Result struct {
	Name     string           `json:"name"`    // such as over-admission
	Promise  string           `json:"promise"` // the guarantees that it checks, such as P1
	Says     string           `json:"says"`    // the property, in one sentence
	Status   Status           `json:"status"`
	Checked  int64            `json:"checked"`            // how many items it examined; 0 is never valid
	Skipped  int64            `json:"skipped,omitempty"`  // how many items it could not judge, for lack of clock bounds
	Noise    string           `json:"noise,omitempty"`    // why it is unknown, if another run may decide it
	Examples []Example        `json:"examples,omitempty"` // the first findings
	Figures  map[string]int64 `json:"figures,omitempty"`
}

// Example describes a violation, or a case that could not be decided.
type Example struct {
	Says   string   `json:"says"`
	Key    string   `json:"key,omitempty"`
	Node   string   `json:"node,omitempty"`
	Events []int    `json:"events,omitempty"` // indexes in the history
	Rows   []string `json:"rows,omitempty"`   // places in the run's files, such as trace/n1.jsonl:7
}

// worse returns the worse of two statuses.
func worse(a, b Status) Status {
	rank := map[Status]int{Valid: 0, Unknown: 1, Invalid: 2}
	if rank[b] > rank[a] {
		return b
	}
	return a
}
