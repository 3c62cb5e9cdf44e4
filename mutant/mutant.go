// Package mutant has the planted defects, which show that the tests and the checkers can fail.
// Each is a patch file in this directory; README.md describes them.
//
// The names of this package are those of an earlier mechanism, which chose a defect at run time.
package mutant

// Names lists the defects that can be chosen at run time. There are none.
//
// Deprecated: A defect is a patch file, which is applied when building.
var Names []string

// Choose panics unless name is empty, because the process cannot have that defect.
//
// Deprecated: A defect is a patch file, which is applied when building.
func Choose(name string) {
	if name != "" {
		panic("cannot choose the defect " + name + " at run time; build with its patch, as mutant/README.md describes")
	}
}

// On reports false.
//
// Deprecated: A defect is a patch file, which is applied when building.
func On(string) bool { return false }
