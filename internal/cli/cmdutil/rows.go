package cmdutil

import (
	"fmt"
)

// Objects reads an array of flat replies. A value that is such an array is read likewise.
func Objects(reply any) ([]Object, error) {
	list, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("unexpected reply %v: expected an array", reply)
	}
	rows := []Object{}
	for _, item := range list {
		row, err := Pairs(item)
		if err != nil {
			return nil, err
		}
		for i := range row {
			if nested, err := Objects(row[i].Value); err == nil {
				row[i].Value = nested
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// Get returns the value of a field, or nil.
func (o Object) Get(name string) any {
	for _, p := range o {
		if p.Name == name {
			return p.Value
		}
	}
	return nil
}

// Set replaces the value of a field.
func (o Object) Set(name string, value any) {
	for i := range o {
		if o[i].Name == name {
			o[i].Value = value
		}
	}
}

// Text returns a field that is a string, or "".
func (o Object) Text(name string) string {
	s, _ := o.Get(name).(string)
	return s
}

// Number returns a field that is an integer, or 0.
func (o Object) Number(name string) int64 {
	n, _ := o.Get(name).(int64)
	return n
}
