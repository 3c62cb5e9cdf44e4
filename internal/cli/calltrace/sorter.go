package calltrace

import "container/heap"

// sorter is a priority queue of calls. Most arrive in order and bypass the heap.
type sorter struct {
	ordered []Call
	late    callHeap
	newest  int64
	moved   int // calls that arrived late
}

func (s *sorter) len() int { return len(s.ordered) + len(s.late) }

func (s *sorter) push(c Call) {
	if c.At < s.newest {
		s.moved++
		heap.Push(&s.late, c)
		return
	}
	s.ordered, s.newest = append(s.ordered, c), c.At
}

func (s *sorter) pop() Call {
	if len(s.ordered) == 0 || len(s.late) > 0 && before(&s.late[0], &s.ordered[0]) {
		return heap.Pop(&s.late).(Call)
	}
	c := s.ordered[0]
	s.ordered = s.ordered[1:]
	return c
}

func before(a, b *Call) bool { return a.At < b.At || a.At == b.At && a.Line < b.Line }

type callHeap []Call

func (h callHeap) Len() int           { return len(h) }
func (h callHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h callHeap) Less(i, j int) bool { return before(&h[i], &h[j]) }
func (h *callHeap) Push(c any)        { *h = append(*h, c.(Call)) }
func (h *callHeap) Pop() any {
	c := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return c
}
