// Package webhook posts the event feed to HTTP receivers, signed as the Standard Webhooks
// specification says.
//
// Every node has a [Sender], which works only while the node leads. It gives each webhook a
// goroutine and connections of its own, and these share nothing with the path of a decision:
//
//   - A worker reads a page of committed events, and posts them one by one. It retries an
//     event until the receiver accepts it.
//   - The sender stores the positions of all workers in one write per second. These cursors are
//     replicated, so the next leader repeats at most what came after the last write.
package webhook

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"limitd/internal/policy"
	"limitd/limiter"
)

// Hook is a validated webhook. Its URL and keys must not be logged.
type Hook struct {
	Name     string
	URL      string
	Keys     [][]byte // each signs every delivery
	Events   []string // none: all types
	Policies []string // none: all policies
}

// EventTypes lists what [Hook.Events] may name.
var EventTypes = []string{
	"adjust", "ban", "block", "credit", "credit-revoke", "hold-cancel", "low",
	"override", "override-delete", "policy", "purge", "reset", "threshold", "unban",
}

// The sizes of a key are those of the specification.
const (
	minKey     = 24
	maxKey     = 64
	maxSecrets = 4
)

// ParseSecrets decodes secrets of the form whsec_<base64>, separated by white space. Its
// errors do not quote the text.
func ParseSecrets(text string) ([][]byte, error) {
	secrets := strings.Fields(text)
	if len(secrets) == 0 {
		return nil, errors.New("the variable is not set")
	}
	if len(secrets) > maxSecrets {
		return nil, fmt.Errorf("the variable has %d secrets: at most %d are allowed", len(secrets), maxSecrets)
	}
	var keys [][]byte
	for _, secret := range secrets {
		encoded, prefixed := strings.CutPrefix(secret, "whsec_")
		key, err := base64.StdEncoding.DecodeString(encoded)
		if !prefixed || err != nil || len(key) < minKey || len(key) > maxKey {
			return nil, fmt.Errorf("a secret is whsec_ and the base64 of %d to %d bytes: make one with `echo whsec_$(openssl rand -base64 32)`", minKey, maxKey)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// selects reports whether the event passes the filters. As in RL.EVENTS, changes of the document
// and bans under all policies belong to every policy.
func (h *Hook) selects(e *limiter.Event) bool {
	if len(h.Events) > 0 && !slices.Contains(h.Events, e.Type) {
		return false
	}
	return len(h.Policies) == 0 || slices.Contains(h.Policies, e.Policy) || e.Policy == policy.AllPolicies || e.Type == limiter.EventPolicy
}

// selectsClass reports whether the hook selects a type that is retained in the class.
func (h *Hook) selectsClass(class string) bool {
	return len(h.Events) == 0 || slices.ContainsFunc(h.Events, func(kind string) bool { return limiter.EventClass(kind) == class })
}

// digest hashes the settings of the hooks, in any order. It is 0 for none.
func digest(hooks []Hook) (sum uint64) {
	for _, h := range hooks {
		keys := slices.SortedFunc(slices.Values(h.Keys), slices.Compare)
		events, policies := slices.Sorted(slices.Values(h.Events)), slices.Sorted(slices.Values(h.Policies))
		hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q", h.Name, h.URL, keys, events, policies))
		sum += binary.BigEndian.Uint64(hash[:]) >> 16 // the sum stays exact as a float64
	}
	return sum
}
