package state

import (
	"cmp"
	"fmt"
)

// Try returns the state that the commands would make of before, which it leaves unchanged. Each command is prepared and applied as the
// cluster would do it, and the first refusal is the error. check is that of [Preparation.Complete]. The two states share the records that
// no command has changed.
func Try(before *State, check func() error, cmds ...Command) (*State, error) {
	after := before.Clone()
	for _, cmd := range cmds {
		if err := after.TryInPlace(check, cmd); err != nil {
			return nil, err
		}
	}
	return after, nil
}

// TryInPlace is [Try] for one command on a state that belongs to the caller. A refused command changes nothing.
func (s *State) TryInPlace(check func() error, cmd Command) (err error) {
	if p := BeginPreparation(cmd, s); p != nil {
		if cmd, err = p.Complete(check); err != nil {
			return err
		}
	}
	data, err := Encode(cmd, Request{})
	if err != nil {
		return fmt.Errorf("try a command: %w", err)
	}
	result, _ := s.Apply(s.Index()+1, data)
	return result.Refusal()
}

// Difference holds the records of one object in two states. Before is nil for a new object, and After for one that is gone.
type Difference[R any] struct{ Before, After *R }

// Differences lists the objects whose records differ between two states, each kind in the order of its table.
type Differences struct {
	Vhosts           []Difference[Vhost]
	Queues           []Difference[Queue]
	Exchanges        []Difference[Exchange]
	Bindings         []Difference[Binding]
	Policies         []Difference[Policy]
	OperatorPolicies []Difference[Policy]
	Parameters       []Difference[Parameter]
	Users            []Difference[User]
	Permissions      []Difference[Permission]
	TopicPermissions []Difference[TopicPermission]
}

// Compare returns the differences between a state and one that [Try] has made of it. It compares the addresses of records and never their
// content, so an object that no command has touched costs almost nothing. A record that was stored again is listed even if it is equal.
func Compare(before, after *State) Differences {
	return Differences{
		Vhosts:           differing(before.vhosts.leaves, after.vhosts.leaves),
		Queues:           differing(before.queues.leaves, after.queues.leaves),
		Exchanges:        differing(before.exchanges.leaves, after.exchanges.leaves),
		Bindings:         differing(before.bindings.leaves, after.bindings.leaves),
		Policies:         differing(asLeaves(before.policies), asLeaves(after.policies)),
		OperatorPolicies: differing(asLeaves(before.operatorPolicies), asLeaves(after.operatorPolicies)),
		Parameters:       differing(asLeaves(before.parameters), asLeaves(after.parameters)),
		Users:            differing(before.users.leaves, after.users.leaves),
		Permissions:      differing(before.permissions.leaves, after.permissions.leaves),
		TopicPermissions: differing(asLeaves(before.topicPermissions), asLeaves(after.topicPermissions)),
	}
}

// asLeaves returns a table in the form of the leaves of a largeTable, of which none is empty.
func asLeaves[V any](t table[string, V]) []leaf[string, V] {
	if len(t.keys) == 0 {
		return nil
	}
	return []leaf[string, V]{{table: t}}
}

// differing merges two ordered tables, and returns the entries that are in only one of them or have different records.
func differing[K cmp.Ordered, R any](before, after []leaf[K, *R]) (all []Difference[R]) {
	var i, j int // the positions in the first leaves
	for len(before) > 0 || len(after) > 0 {
		var d Difference[R]
		switch {
		case len(before) > 0 && len(after) > 0 && i == j && before[0].shared != nil && before[0].shared == after[0].shared:
			i, j = len(before[0].keys), len(after[0].keys) // both tables have this very leaf
		case len(before) > 0 && len(after) > 0 && (before[0].vals[i] == after[0].vals[j] || before[0].keys[i] == after[0].keys[j]):
			d = Difference[R]{before[0].vals[i], after[0].vals[j]}
			i, j = i+1, j+1
		case len(after) == 0 || (len(before) > 0 && before[0].keys[i] < after[0].keys[j]):
			d.Before = before[0].vals[i]
			i++
		default:
			d.After = after[0].vals[j]
			j++
		}
		if d.Before != d.After {
			all = append(all, d)
		}
		if len(before) > 0 && i == len(before[0].keys) {
			before, i = before[1:], 0
		}
		if len(after) > 0 && j == len(after[0].keys) {
			after, j = after[1:], 0
		}
	}
	return all
}
