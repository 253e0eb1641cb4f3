package management

import (
	"testing"

	"warren/dataplane/door"
)

func TestOriginOf(t *testing.T) {
	death := func(queue string) any { return door.Table{"queue": queue, "reason": "rejected", "count": int64(1)} }
	for _, tc := range []struct {
		headers door.Table
		want    string
	}{
		{nil, ""},
		{door.Table{"x-death": "forged"}, ""},
		{door.Table{"x-death": []any{}}, ""},
		{door.Table{"x-death": []any{7}}, ""},
		{door.Table{"x-death": []any{death("last"), death("first")}}, "last"},
	} {
		if got := originOf(tc.headers); got != tc.want {
			t.Errorf("%v: %q, want %q", tc.headers, got, tc.want)
		}
	}
}
