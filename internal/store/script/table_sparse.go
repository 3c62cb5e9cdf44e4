package script

import (
	"math/bits"
	"slices"
)

// sparse is an ordered map from the keys of elements to values. It is a trie with one level for
// each six bits of a key, so an operation takes constant time. Only its root can be an empty node.
type sparse struct{ root node[node[node[value]]] }

const _ = uint(1<<18 - 2 - MaxArray) // three levels hold every key, and the one after it

func digits(key int) (high, middle, low int) { return key >> 12, key >> 6 & 63, key & 63 }

func fromDigits(high, middle, low int) int { return high<<12 | middle<<6 | low }

func (s *sparse) empty() bool { return s.root.present == 0 }

func (s *sparse) get(key int) value {
	high, middle, low := digits(key)
	if v := s.root.child(high).child(middle).child(low); v != nil {
		return *v
	}
	return value{}
}

func (s *sparse) put(key int, v value) {
	high, middle, low := digits(key)
	*s.root.ensure(high).ensure(middle).ensure(low) = v
}

// prepend adds values with consecutive keys, which are all below those that s has.
func (s *sparse) prepend(key int, values []value) {
	for len(values) > 0 {
		high, middle, low := digits(key)
		leaf, n := s.root.ensure(high).ensure(middle), min(len(values), 64-low)
		leaf.children = slices.Insert(leaf.children, 0, values[:n]...)
		leaf.present |= (1<<n - 1) << low
		key += n
		values = values[n:]
	}
}

func (s *sparse) remove(key int) {
	high, middle, low := digits(key)
	branch := s.root.child(high)
	leaf := branch.child(middle)
	if leaf.child(low) == nil {
		return
	}
	leaf.remove(low)
	if leaf.present == 0 {
		branch.remove(middle)
	}
	if branch.present == 0 {
		s.root.remove(high)
	}
}

// after returns the lowest key above the given one, or 0.
func (s *sparse) after(key int) int {
	high, middle, low := digits(key)
	branch := s.root.child(high)
	if low, ok := branch.child(middle).after(low); ok {
		return fromDigits(high, middle, low)
	}
	if middle, ok := branch.after(middle); ok {
		return fromDigits(high, middle, branch.child(middle).first())
	}
	if high, ok := s.root.after(high); ok {
		branch = s.root.child(high)
		return fromDigits(high, branch.first(), branch.children[0].first())
	}
	return 0
}

// last returns the highest key. There must be one.
func (s *sparse) last() int {
	branch := s.root.child(s.root.last())
	return fromDigits(s.root.last(), branch.last(), branch.child(branch.last()).last())
}

// node has up to 64 children, and stores only those that are present. A nil node has none.
type node[T any] struct {
	present  uint64 // a bit for each digit
	children []T    // in the order of their digits
}

func (n *node[T]) position(digit int) int { return bits.OnesCount64(n.present & (1<<digit - 1)) }
func (n *node[T]) first() int             { return bits.TrailingZeros64(n.present) }
func (n *node[T]) last() int              { return bits.Len64(n.present) - 1 }

// after returns the lowest digit that is present above the given one.
func (n *node[T]) after(digit int) (int, bool) {
	if n == nil {
		return 0, false
	}
	above := n.present &^ (2<<digit - 1)
	return bits.TrailingZeros64(above), above != 0
}

// child is nil if the digit is absent.
func (n *node[T]) child(digit int) *T {
	if n == nil || n.present&(1<<digit) == 0 {
		return nil
	}
	return &n.children[n.position(digit)]
}

// ensure returns a child, which it adds if necessary.
func (n *node[T]) ensure(digit int) *T {
	i := n.position(digit)
	if n.present&(1<<digit) == 0 {
		var zero T
		n.children = slices.Insert(n.children, i, zero)
		n.present |= 1 << digit
	}
	return &n.children[i]
}

func (n *node[T]) remove(digit int) {
	i := n.position(digit)
	if i == 0 { // as in a queue
		n.children = n.children[1:]
	} else {
		n.children = slices.Delete(n.children, i, i+1)
	}
	n.present &^= 1 << digit
}
