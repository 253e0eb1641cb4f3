package management

import "testing"

// The parameters columns and sort may name a path into any map of a response.
func TestLookupInMapsWithOtherKeys(t *testing.T) {
	type kind string
	if got, found := lookup(map[kind]int{"a": 1}, []string{"a"}); !found || got != 1 {
		t.Errorf("a key of a named string type gives %v, %v", got, found)
	}
	if got, found := lookup(map[int]int{1: 1}, []string{"1"}); found {
		t.Errorf("a numeric key gives %v", got)
	}
}
