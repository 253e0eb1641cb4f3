package amqp

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
	"warren/metadata/base/bounds"
)

func TestArgumentLimits(t *testing.T) {
	half := make([]any, bounds.MaxArgumentValues/2-1)
	for name, tc := range map[string]struct {
		table door.Table
		want  string
	}{
		"most values":      {door.Table{"a": half, "b": half}, ""},
		"one value more":   {door.Table{"a": half, "b": half, "c": 1}, "more than 1024 values"},
		"largest number":   {door.Table{"a": math.MaxFloat64}, ""},
		"infinity":         {door.Table{"a": math.Inf(-1)}, "must be finite"},
		"nested short NaN": {door.Table{"a": []any{door.Table{"b": float32(math.NaN())}}}, "must be finite"},
	} {
		encoded, err := field.AppendTable(nil, tc.table)
		if err != nil {
			t.Fatal(err)
		}
		_, inMethod := new(conn).decode((&codec.QueueDeclare{Queue: "q", Arguments: tc.table}).Append(nil))
		for way, err := range map[string]error{"method": inMethod, "CheckArguments": field.CheckArguments(encoded)} {
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s, %s: got %v, want %q", name, way, err, tc.want)
			}
		}
		// An older version may have stored the table, and a message may have it as headers.
		if text, err := json.Marshal(field.DescribeTable(encoded)); err != nil || strings.Contains(string(text), "unreadable") {
			t.Errorf("%s cannot be listed: %.100s, %v", name, text, err)
		}
	}
}
