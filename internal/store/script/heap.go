package script

// heap has the first tables and functions of a run. None of them outlives the run, so the next one
// reuses their memory, and a usual script leaves little to the garbage collector.
type heap struct {
	tables    slab[table]
	values    slab[value]
	fields    slab[field]
	functions slab[function]
	upvalues  slab[upvalue]
	captures  slab[*upvalue]
}

func (h *heap) reset() {
	h.tables.reset()
	h.values.reset()
	h.fields.reset()
	h.functions.reset()
	h.upvalues.reset()
	h.captures.reset()
}

type slab[T any] struct {
	used  int
	items [256]T
}

// take returns n zero items. It allocates them if the slab is used up.
func (s *slab[T]) take(n int) []T {
	if s.used+n > len(s.items) {
		return make([]T, n)
	}
	s.used += n
	return s.items[s.used-n : s.used : s.used]
}

func (s *slab[T]) reset() {
	clear(s.items[:s.used])
	s.used = 0
}
