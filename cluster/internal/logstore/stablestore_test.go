package logstore

import "testing"

func TestVoteIsStoredInOneWrite(t *testing.T) {
	for _, store := range Kinds {
		s := openTestLogOf(t, t.TempDir(), store, func(err error) { t.Error(err) })
		candidates := map[uint64]string{2: "b", 5: "c"}
		writes, backend := 0, s.Backend
		s.Backend = WriteHook(func(write func() error) error {
			err := write()
			writes++
			crashed := Store{Backend: backend}
			if err := crashed.loadValues(); err != nil {
				t.Error(err)
			}
			if m := crashed.watermark.get(); m.voteTerm == 0 || m.votedFor != candidates[m.voteTerm] {
				t.Errorf("%s: a crash leaves a vote for %q in term %d", store, m.votedFor, m.voteTerm)
			}
			return err
		}).wrap(backend)
		for term, candidate := range candidates {
			s.SetUint64([]byte(voteTermKey), term)
			s.Set([]byte(voteCandidateKey), []byte(candidate))
		}
		if writes != len(candidates) {
			t.Errorf("%s: %d writes for %d votes", store, writes, len(candidates))
		}
	}
}
