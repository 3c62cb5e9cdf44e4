package membership

import "testing"

func TestJoiningFileThatIsGoneAlready(t *testing.T) {
	var j joining
	if err := j.load(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	j.intent.Store(joinsAsVoter)
	if err := j.set(joinsNot); err != nil || j.wants() != joinsNot {
		t.Errorf("%v, it wants to be a %q", err, j.wants())
	}
}
