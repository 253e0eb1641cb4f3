package server

import (
	"slices"
	"testing"
)

func TestNamedObjectIsFoundWithoutListingAll(t *testing.T) {
	find := func(name string) (string, bool) { return name, name == "a" }
	for name, want := range map[string][]string{"": {"a", "b"}, "a": {"a"}, "c": nil} {
		listed := false
		got := namedOrAll(name, find, func() []string {
			listed = true
			return []string{"a", "b"}
		})
		if !slices.Equal(got, want) || listed != (name == "") {
			t.Errorf("%q selects %q, and all were listed: %t", name, got, listed)
		}
	}
}
