package check

import "math"

// maxTree is a segment tree over a list of numbers. It can add an amount to a suffix of the list,
// and find the maximum of a suffix.
//
// Each node covers a range [lo, hi) of the list. The root covers all of it, and the children of
// node i, 2i and 2i+1, cover one half of its range each.
type maxTree struct {
	size    int
	maximum []int64 // by node: the maximum of its range, without what its ancestors have added
	added   []int64 // by node: what was added to its whole range, and not passed on to its children
}

const treeRoot = 1

// newMaxTree returns the tree of value(0) to value(size-1).
func newMaxTree(size int, value func(int) int64) *maxTree {
	nodes := 4 * size // enough if size is rounded up to a power of two
	t := &maxTree{size: size, maximum: make([]int64, nodes), added: make([]int64, nodes)}
	if size > 0 {
		t.build(treeRoot, 0, size, value)
	}
	return t
}

func (t *maxTree) build(node, lo, hi int, value func(int) int64) {
	if hi-lo == 1 {
		t.maximum[node] = value(lo)
		return
	}
	mid := (lo + hi) / 2
	t.build(2*node, lo, mid, value)
	t.build(2*node+1, mid, hi, value)
	t.maximum[node] = max(t.maximum[2*node], t.maximum[2*node+1])
}

// addFrom adds an amount to the numbers from index first on, in logarithmic time.
func (t *maxTree) addFrom(first int, amount int64) { t.addBelow(treeRoot, 0, t.size, first, amount) }

func (t *maxTree) addBelow(node, lo, hi, first int, amount int64) {
	switch {
	case first >= hi: // the range is before the suffix
	case first <= lo: // the range is within the suffix
		t.maximum[node] += amount
		t.added[node] += amount
	default:
		mid := (lo + hi) / 2
		t.addBelow(2*node, lo, mid, first, amount)
		t.addBelow(2*node+1, mid, hi, first, amount)
		t.maximum[node] = max(t.maximum[2*node], t.maximum[2*node+1]) + t.added[node]
	}
}

// maxFrom returns the largest number from index first on, and the lowest index that has it. It
// visits every number of the suffix.
func (t *maxTree) maxFrom(first int) (value int64, index int) {
	return t.maxBelow(treeRoot, 0, t.size, first)
}

func (t *maxTree) maxBelow(node, lo, hi, first int) (value int64, index int) {
	const none = math.MinInt64 / 2 // halved to leave room for what the ancestors add
	if first >= hi {
		return none, -1
	}
	if hi-lo == 1 {
		return t.maximum[node], lo
	}
	mid := (lo + hi) / 2
	left, leftIndex := t.maxBelow(2*node, lo, mid, first)
	right, rightIndex := t.maxBelow(2*node+1, mid, hi, first)
	if right > left {
		return right + t.added[node], rightIndex
	}
	return left + t.added[node], leftIndex
}
