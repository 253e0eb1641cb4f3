package simulation

import (
	"reflect"
	"testing"

	"warren/dataplane/broker/queues/flowlimits"
)

// A new limit must get small values, or a cause for which it has none.
func TestEveryLimitIsListed(t *testing.T) {
	fields := 0
	for part := range reflect.TypeFor[flowlimits.Limits]().Fields() {
		for field := range part.Type.Fields() {
			if kind := field.Type.Kind(); kind != reflect.Int && kind != reflect.Int64 {
				continue
			}
			fields++
			name := part.Name + "." + field.Name
			if small, kept := len(smallLimits[name]) > 0, realLimits[name] != ""; small == kept {
				t.Errorf("%s must be in either smallLimits or realLimits", name)
			}
		}
	}
	if listed := len(smallLimits) + len(realLimits); listed != fields {
		t.Errorf("%d limits are listed, and flow.Limits has %d", listed, fields)
	}
}
