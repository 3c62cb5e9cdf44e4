package script

import (
	"slices"
	"sort"
)

var tableLibrary = library{
	"insert": tableInsert, "remove": tableRemove, "concat": tableConcat, "sort": tableSort,
	"getn": func(c call) []value { return c.result(number(len(c.tableArg(1).elements))) },
	"maxn": func(c call) []value {
		t, most := c.tableArg(1), 0.0
		for key, _ := c.next(t, value{}); !key.isNil(); key, _ = c.next(t, key) {
			c.spend(1)
			most = max(most, key.number)
		}
		return c.result(number(most))
	},
}

func tableInsert(c call) []value {
	t := c.tableArg(1)
	i := len(t.elements) + 1
	place := i
	if len(c.args) == 3 {
		place = c.intArg(2)
	} else if len(c.args) != 2 {
		c.raise("wrong number of arguments to 'insert'")
	}
	for ; i > place; i-- {
		c.rawSet(t, number(i), t.get(number(i-1)))
	}
	c.rawSet(t, number(place), c.arg(len(c.args)))
	return nil
}

// tableRemove needs no check for read-only tables, which have no elements.
func tableRemove(c call) []value {
	t := c.tableArg(1)
	n := len(t.elements)
	place := c.optionalInt(2, n)
	if place < 1 || place > n {
		return nil
	}
	c.spend((n - place) / 16)
	removed := t.elements[place-1]
	t.elements = slices.Delete(t.elements, place-1, place)
	t.trim()
	return c.result(removed)
}

func tableConcat(c call) []value {
	t, separator, out := c.tableArg(1), "", builder{vm: c.VM}
	if !c.arg(2).isNil() {
		separator = c.stringArg(2)
	}
	for i, last := c.optionalInt(3, 1), c.optionalInt(4, len(t.elements)); i <= last; i++ {
		text, ok := t.get(number(i)).toString()
		if !ok {
			c.raise("invalid value (%s) at index %d in table for 'concat'", t.get(number(i)).kind, i)
		}
		if out.add(text); i < last {
			out.add(separator)
		}
	}
	return c.result(out.value())
}

func tableSort(c call) []value {
	t, less := c.tableArg(1), c.argOfKind(2, kindFunction, kindNil)
	c.alloc(elementBytes * len(t.elements))
	items := slices.Clone(t.elements) // less may change the table
	sort.Slice(items, func(i, j int) bool {
		c.spend(2)
		if less.isNil() {
			return c.less(items[i], items[j], c.line)
		}
		return c.callBack(less, items[i], items[j]).isTrue()
	})
	for i, item := range items {
		t.setElement(i+1, item)
	}
	return nil
}
