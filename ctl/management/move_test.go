package management

import (
	"testing"

	"warren/dataplane/amqp"
)

func TestOriginOf(t *testing.T) {
	death := func(queue string) any { return amqp.Table{"queue": queue, "reason": "rejected", "count": int64(1)} }
	for _, tc := range []struct {
		headers amqp.Table
		want    string
	}{
		{nil, ""},
		{amqp.Table{"x-death": "forged"}, ""},
		{amqp.Table{"x-death": []any{}}, ""},
		{amqp.Table{"x-death": []any{7}}, ""},
		{amqp.Table{"x-death": []any{death("last"), death("first")}}, "last"},
	} {
		if got := originOf(tc.headers); got != tc.want {
			t.Errorf("%v: %q, want %q", tc.headers, got, tc.want)
		}
	}
}
