package selection

import (
	"testing"

	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

func TestLastDeath(t *testing.T) {
	death := func(queue string) any { return field.Table{"queue": queue, "reason": "rejected", "count": int64(1)} }
	for _, tc := range []struct {
		headers field.Table
		want    string
	}{
		{nil, ""},
		{field.Table{"x-death": "forged"}, ""},
		{field.Table{"x-death": []any{}}, ""},
		{field.Table{"x-death": []any{7}}, ""},
		{field.Table{"x-death": []any{death("last"), death("first")}}, "last"},
	} {
		if got, _ := lastDeath(property.Edit(encoded(t, tc.headers))); got.Queue != tc.want {
			t.Errorf("%v: %q, want %q", tc.headers, got, tc.want)
		}
	}
}

func encoded(t *testing.T, headers field.Table) []byte {
	b, err := property.Append(nil, property.List{Present: property.Headers, Headers: headers})
	if err != nil {
		t.Fatal(err)
	}
	return b
}
