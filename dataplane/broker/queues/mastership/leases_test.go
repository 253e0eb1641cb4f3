package mastership

import (
	"errors"
	"math"
	"testing"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

func member(node string, s state.MemberState) state.Member {
	return state.Member{Node: node, Incarnation: 1, JoinIndex: 1, State: s}
}

// up is a member of the view.
func up(node string, incarnation uint64) state.Member {
	return state.Member{Node: node, Incarnation: incarnation, JoinIndex: 1, State: state.MemberUp}
}

func record(master string, members ...state.Member) *state.Queue {
	return &state.Queue{ID: 7, Name: "q", Vhost: "/", Status: state.QueueRunning, Master: master, Members: members}
}

func id(node string, incarnation uint64) protocol.NodeID {
	return protocol.NodeID{Name: node, Incarnation: incarnation}
}

// held are the ends of leases by node.
type held map[protocol.NodeID]time.Duration

func (h held) until(node string, incarnation uint64) time.Duration { return h[id(node, incarnation)] }

// A master may act until the first lease ends that it needs.
func TestLeasesOfTheView(t *testing.T) {
	leases := held{id("a", 1): 1, id("b", 1): 50, id("c", 1): 40, id("d", 1): 30}
	for _, tc := range []struct {
		name    string
		members []state.Member
		want    time.Duration
	}{
		{"alone", []state.Member{up("a", 1)}, math.MaxInt64},
		{"one mirror", []state.Member{up("a", 1), up("b", 1)}, 50},
		{"two mirrors", []state.Member{up("a", 1), up("b", 1), up("c", 1)}, 40},
		{"a mirror that is away", []state.Member{up("a", 1), up("b", 1), member("c", state.MemberAway)}, 50},
		{"a mirror that is joining", []state.Member{up("a", 1), up("b", 1), member("d", state.MemberJoining)}, 50},
		{"a lease of an earlier incarnation", []state.Member{up("a", 1), up("b", 2)}, 0},
		{"no lease", []state.Member{up("a", 1), up("x", 1)}, 0},
	} {
		l := NewLeases("a", record("a", up("a", 1), up("x", 9)))
		l.Assign(record("a", tc.members...))
		if got := l.Until(leases.until); got != tc.want {
			t.Errorf("%s: until %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestAdmit(t *testing.T) {
	joining := record("a", up("a", 1), member("b", state.MemberJoining))
	for _, tc := range []struct {
		name string
		q    *state.Queue
		c    Candidate
		want error
	}{
		{"fit", joining, Candidate{Node: id("b", 1), Leased: true}, nil},
		{"no lease", joining, Candidate{Node: id("b", 1)}, ErrNoLease},
		{"kept out", joining, Candidate{Node: id("b", 1), Leased: true, KeptOut: true}, ErrKeptOut},
		{"another incarnation", joining, Candidate{Node: id("b", 2), Leased: true}, ErrNotJoining},
		{"no place", joining, Candidate{Node: id("c", 1), Leased: true}, ErrNotJoining},
		{"in the view already", record("a", up("a", 1), up("b", 1)), Candidate{Node: id("b", 1), Leased: true}, ErrNotJoining},
	} {
		l := NewLeases("a", tc.q)
		propose, err := l.Admit(tc.q, tc.c)
		if !errors.Is(err, tc.want) || propose != (tc.want == nil) {
			t.Errorf("%s: %v, %v; want %v", tc.name, propose, err, tc.want)
		}
		if needed := l.Until(held{}.until) == 0; tc.want != nil && needed != (tc.q != joining) {
			t.Errorf("%s: refused, and its lease is needed", tc.name)
		}
	}
}

// From when its MirrorReady is proposed until it is known not to enter, a mirror's lease is needed: it may be in the view, and be
// promoted, before this node hears of it.
func TestLeaseOfAnAdmittedMirror(t *testing.T) {
	joining := record("a", up("a", 1), up("b", 1), member("c", state.MemberJoining))
	leases := held{id("b", 1): 50, id("c", 1): 20}
	admitted := func(t *testing.T) *Leases {
		t.Helper()
		l := NewLeases("a", joining)
		if propose, err := l.Admit(joining, Candidate{Node: id("c", 1), Leased: true}); !propose || err != nil {
			t.Fatalf("not admitted: %v", err)
		}
		if got := l.Until(leases.until); got != 20 {
			t.Fatalf("until %d, want the end of the admitted mirror's lease", got)
		}
		return l
	}
	expect := func(t *testing.T, l *Leases, want time.Duration) {
		t.Helper()
		if got := l.Until(leases.until); got != want {
			t.Errorf("until %d, want %d", got, want)
		}
	}
	t.Run("it offers itself again", func(t *testing.T) {
		l := admitted(t)
		if propose, err := l.Admit(joining, Candidate{Node: id("c", 1)}); propose || err != nil {
			t.Errorf("%v, %v: proposed twice, or refused", propose, err)
		}
		expect(t, l, 20)
	})
	t.Run("the record changes before it enters", func(t *testing.T) {
		l := admitted(t)
		l.Assign(joining)
		expect(t, l, 20)
	})
	t.Run("it enters", func(t *testing.T) {
		l := admitted(t)
		l.Assign(record("a", up("a", 1), up("b", 1), up("c", 1)))
		expect(t, l, 20)
		l.Assign(record("a", up("a", 1), up("b", 1), member("c", state.MemberAway)))
		expect(t, l, 50)
	})
	t.Run("a later incarnation enters", func(t *testing.T) {
		l := admitted(t)
		l.Assign(record("a", up("a", 1), up("b", 1), up("c", 2)))
		expect(t, l, 0)
	})
	t.Run("the record drops its place", func(t *testing.T) {
		l := admitted(t)
		l.Assign(record("a", up("a", 1), up("b", 1)))
		expect(t, l, 50)
	})
	t.Run("it is refused", func(t *testing.T) {
		l := admitted(t)
		l.CancelAdmission(id("c", 1))
		expect(t, l, 50)
	})
}
