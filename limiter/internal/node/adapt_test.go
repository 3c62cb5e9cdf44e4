package node

import (
	"reflect"
	"testing"

	"limitd/cluster"
)

// An interface that the real node lacked would fall back to its default without a compile error.
func TestClusterHasEveryOptionalInterface(t *testing.T) {
	for field := range reflect.TypeFor[Node]().Fields() {
		if field.Type.Kind() == reflect.Interface && !reflect.TypeFor[*cluster.Node]().Implements(field.Type) {
			t.Errorf("cluster.Node does not implement %s", field.Type)
		}
	}
}

func TestAClusterGetsNoDefault(t *testing.T) {
	whole := new(cluster.Node)
	for field, value := range reflect.ValueOf(*Adapt(whole, whole)).Fields() {
		if value.IsZero() {
			t.Errorf("%s is not set", field.Name)
		} else if value.Kind() == reflect.Interface && value.Elem().Type() != reflect.TypeOf(whole) {
			t.Errorf("%s is a %s", field.Name, value.Elem().Type())
		}
	}
}
