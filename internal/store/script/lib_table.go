package script

import "sort"

var tableLibrary = library{
	"insert": tableInsert, "remove": tableRemove, "concat": tableConcat, "sort": tableSort,
	"foreach": tableForeach, "foreachi": tableForeachi,
	"getn": func(c call) []value { return c.result(number(c.tableArg(1).length())) },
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
	i := t.length() + 1
	place := i
	if len(c.args) == 3 {
		place = c.intArg(2)
	} else if len(c.args) != 2 {
		c.raise("wrong number of arguments to 'insert'")
	}
	if place >= 1 && place < i { // so t has elements, and is not read-only
		c.insertElement(t, place, c.arg(3))
		return nil
	}
	for ; i > place; i-- { // a place below 1 also moves fields
		c.rawSet(t, number(i), t.get(number(i-1)))
	}
	c.rawSet(t, number(place), c.arg(len(c.args)))
	return nil
}

// tableRemove needs no check for read-only tables, which have no elements.
func tableRemove(c call) []value {
	t := c.tableArg(1)
	n := t.length()
	place := c.optionalInt(2, n)
	if place < 1 || place > n {
		return nil
	}
	removed := t.element(place)
	c.removeElement(t, place)
	return c.result(removed)
}

// tableForeach calls a function with each key and value, until it returns something other than nil.
func tableForeach(c call) []value {
	t, visit := c.tableArg(1), c.argOfKind(2, kindFunction)
	for key, v := c.next(t, value{}); !key.isNil(); key, v = c.next(t, key) {
		if result := c.callBack(visit, key, v); !result.isNil() {
			return c.result(result)
		}
	}
	return nil
}

// tableForeachi is tableForeach for the keys from 1 to the length that the table has at the start.
func tableForeachi(c call) []value {
	t, visit := c.tableArg(1), c.argOfKind(2, kindFunction)
	for i := range t.length() {
		if result := c.callBack(visit, number(i+1), t.element(i+1)); !result.isNil() {
			return c.result(result)
		}
	}
	return nil
}

func tableConcat(c call) []value {
	t, separator, out := c.tableArg(1), "", builder{vm: c.VM}
	if !c.arg(2).isNil() {
		separator = c.stringArg(2)
	}
	for i, last := c.optionalInt(3, 1), c.optionalInt(4, t.length()); i <= last; i++ {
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
	c.alloc(elementBytes * t.length())
	items := make([]value, t.length()) // a copy, because less may change the table
	for i := range items {
		items[i] = t.element(i + 1)
	}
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
