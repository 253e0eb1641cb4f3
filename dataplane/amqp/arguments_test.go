package amqp

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"warren/metadata/bounds"
)

func TestArgumentLimits(t *testing.T) {
	half := make([]any, bounds.ArgumentValues/2-1)
	for name, tc := range map[string]struct {
		table Table
		want  string
	}{
		"most values":      {Table{"a": half, "b": half}, ""},
		"one value more":   {Table{"a": half, "b": half, "c": 1}, "more than 1024 values"},
		"largest number":   {Table{"a": math.MaxFloat64}, ""},
		"infinity":         {Table{"a": math.Inf(-1)}, "must be finite"},
		"nested short NaN": {Table{"a": []any{Table{"b": float32(math.NaN())}}}, "must be finite"},
	} {
		encoded, err := AppendTable(nil, tc.table)
		if err != nil {
			t.Fatal(err)
		}
		_, inMethod := new(conn).decode((&queueDeclare{Queue: "q", Arguments: tc.table}).append(nil))
		for way, err := range map[string]error{"method": inMethod, "CheckArguments": CheckArguments(encoded)} {
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s, %s: got %v, want %q", name, way, err, tc.want)
			}
		}
		// An older version may have stored the table, and a message may have it as headers.
		if text, err := json.Marshal(DescribeTable(encoded)); err != nil || strings.Contains(string(text), "unreadable") {
			t.Errorf("%s cannot be listed: %.100s, %v", name, text, err)
		}
	}
}
