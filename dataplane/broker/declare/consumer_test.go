package declare

import (
	"math"
	"slices"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// A failover cancels a consumer only if it asked for that and can be told.
func TestCancelOnFailover(t *testing.T) {
	for _, asks := range []bool{false, true} {
		for _, announced := range []any{true, false, "true", nil} {
			client := door.Table{"capabilities": door.Table{"consumer_cancel_notify": announced}}
			c, err := Consumer("/", door.Consume{Arguments: door.Table{"x-cancel-on-ha-failover": asks}}, client)
			if err != nil || c.CancelOnFailover != (asks && announced == true) || CancelsOnFailover(c.Args) != c.CancelOnFailover {
				t.Errorf("asks %v, announces %#v: %v, %v", asks, announced, c.CancelOnFailover, err)
			}
		}
	}
}

// Priorities keep their order beyond 32 bits.
func TestConsumerPrioritiesDoNotWrap(t *testing.T) {
	var got []int32
	for _, p := range []int64{math.MinInt64, math.MinInt32 - 1, -1, 0, 1, math.MaxInt32 + 1, math.MaxInt64} {
		c, err := Consumer("/", door.Consume{Arguments: door.Table{"x-priority": p}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, c.Priority)
	}
	if !slices.IsSorted(got) {
		t.Errorf("priorities %v", got)
	}
}

// The shorter time applies. Nobody checks this argument, so nonsense in it must not lift the operator's limit.
func TestConsumerTimeout(t *testing.T) {
	const none = -1
	for _, tc := range []struct {
		argument any
		policy   string
		want     int64
	}{
		{nil, "", none},
		{int32(5), "", 5},
		{nil, "7", 7},
		{int32(5), "7", 5},
		{int32(9), "7", 7},
		{"5", "7", 7},
		{int32(-5), "", none},
		{int32(-5), "7", 7},
		{int64(math.MaxInt64), "", maxTimer},
	} {
		args, err := field.AppendTable(nil, door.Table{"x-consumer-timeout": tc.argument})
		if err != nil {
			t.Fatal(err)
		}
		q := &state.Queue{Arguments: args}
		if tc.policy != "" {
			q.Effective = policy.Definition{{Key: "consumer-timeout", Value: tc.policy}}
		}
		if got, ok := ConsumerTimeout(q); ok != (tc.want != none) || ok && got != tc.want {
			t.Errorf("%+v: %d, %v", tc, got, ok)
		}
	}
}
