package mastership

import (
	"errors"
	"slices"
	"testing"
	"time"

	"warren/metadata/policy"
	"warren/metadata/state"
)

func synced(node string) state.Member {
	m := up(node, 1)
	m.Synchronised = true
	return m
}

func effective(t *testing.T, definition string) policy.Definition {
	t.Helper()
	d, err := policy.Parse(definition, false)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestMoveTargets(t *testing.T) {
	q := record("a", synced("a"), up("b", 1), synced("c"), synced("d"), member("e", state.MemberAway), synced("f"))
	var got []string
	for _, m := range MoveTargets(q, func(node string) bool { return node != "d" }) {
		got = append(got, m.Node)
	}
	if want := []string{"c", "f"}; !slices.Equal(got, want) {
		t.Errorf("the master may move to %v, want %v", got, want)
	}
	for node, want := range map[string]error{"a": ErrNoMirror, "b": ErrNoMirror, "c": nil, "e": ErrNoMirror, "x": ErrNoMirror} {
		if m, err := MoveTarget(q, node); !errors.Is(err, want) || err == nil && m.Node != node {
			t.Errorf("a move to %s: %v, %v; want %v", node, m.Node, err, want)
		}
	}
}

// A move that a policy asks for is made as soon as there is a synchronised mirror, and repeated less and less often.
func TestMovesOfAPolicy(t *testing.T) {
	now := time.Unix(1000, 0)
	var m MovePacer
	q := record("a", synced("a"), up("b", 1))
	q.Effective = effective(t, `{"ha-mode":"nodes","ha-params":["b"]}`)
	if to, _ := m.Due(now, q, func(string) bool { return true }); to != "" {
		t.Errorf("moves to %s, which is not synchronised", to)
	}
	q.Members[1].Synchronised = true
	var pauses []time.Duration
	for range 8 {
		if to, wait := m.Due(now, q, func(string) bool { return true }); to != "b" || wait != 0 {
			t.Fatalf("a move to %q in %v, want one to b now", to, wait)
		}
		to, wait := m.Due(now, q, func(string) bool { return true })
		if to != "b" {
			t.Fatalf("the next move goes to %q", to)
		}
		pauses = append(pauses, wait)
		now = now.Add(wait)
	}
	s := time.Second
	if want := []time.Duration{s, 2 * s, 4 * s, 8 * s, 16 * s, 32 * s, 60 * s, 60 * s}; !slices.Equal(pauses, want) {
		t.Errorf("tried again after %v, want %v", pauses, want)
	}
}

func TestInSync(t *testing.T) {
	members := []state.Member{synced("a"), synced("b"), up("c", 1), member("d", state.MemberAway)}
	for definition, want := range map[string]bool{
		`{"ha-mode":"all"}`:                    true,
		`{"ha-mode":"all","ha-min-in-sync":1}`: true,
		`{"ha-mode":"all","ha-min-in-sync":2}`: true,
		`{"ha-mode":"all","ha-min-in-sync":3}`: false,
	} {
		q := record("a", members...)
		q.Effective = effective(t, definition)
		if got := InSync(q); got != want {
			t.Errorf("%s with two of three in sync: %v", definition, got)
		}
		q.Exclusive = true
		if !InSync(q) {
			t.Errorf("%s: an exclusive queue, which has no mirrors, waits for them", definition)
		}
	}
}
