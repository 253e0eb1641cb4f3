package raftstore

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// The answer to a change of the members is lost, and somebody else takes the change back. It must not come again.
func TestChangeOfMembersIsNotRepeated(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	var meanwhile atomic.Pointer[func()]
	c.tune = func(cfg *Config) {
		forward := cfg.Forward
		cfg.Forward = func(ctx context.Context, to string, data []byte) ([]byte, error) {
			var req request
			answer, err := forward(ctx, to, data)
			if msgpack.Unmarshal(data, &req) != nil || req.Kind != kindAdmit && req.Kind != kindRemove {
				return answer, err
			}
			if do := meanwhile.Swap(nil); do != nil {
				(*do)()
				return nil, errCut
			}
			return answer, err
		}
	}
	c.start("a", "b", "c")
	leader, follower := c.at(c.leader()), c.at(c.follower())
	d := Peer{Name: "d", Addr: newPort(t).Addr().String()}
	admit := func(s *Store) error { return s.Admit(t.Context(), d) }
	remove := func(s *Store) error { return s.RemoveMember(t.Context(), d.Name) }
	nothing := func(*Store) error { return nil }
	for _, step := range []struct {
		name          string
		change, other func(*Store) error
		want          error
		member        bool
	}{
		{"admitted and removed", admit, remove, errInDoubt, false},
		{"removed and admitted", remove, admit, errInDoubt, true},
		{"removed", remove, nothing, nil, false},
	} {
		other := func() {
			if err := step.other(leader); err != nil {
				t.Error(err)
			}
		}
		meanwhile.Store(&other)
		if err := step.change(follower); !errors.Is(err, step.want) {
			t.Errorf("%s: error %v, want %v", step.name, err, step.want)
		}
		if member, err := leader.KnowsMember(t.Context(), d.Name); err != nil || member != step.member {
			t.Errorf("%s: it is a member: %t, %v", step.name, member, err)
		}
	}
}
