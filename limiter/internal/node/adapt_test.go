package node

import (
	"reflect"
	"testing"
)

// An interface that Cluster lacked could fall back to its default without a compile error.
func TestClusterHasEveryOptionalInterface(t *testing.T) {
	for field := range reflect.TypeFor[Node]().Fields() {
		if field.Type.Kind() == reflect.Interface && !reflect.TypeFor[Cluster]().Implements(field.Type) {
			t.Errorf("Cluster does not include %s", field.Type)
		}
	}
}

func TestAClusterGetsNoDefault(t *testing.T) {
	var whole struct{ Cluster }
	for field, value := range reflect.ValueOf(*Adapt(whole, whole)).Fields() {
		if value.IsZero() {
			t.Errorf("%s is not set", field.Name)
		} else if value.Kind() == reflect.Interface && value.Elem().Type() != reflect.TypeOf(whole) {
			t.Errorf("%s is a %s", field.Name, value.Elem().Type())
		}
	}
}
