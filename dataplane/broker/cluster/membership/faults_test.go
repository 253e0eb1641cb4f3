package membership

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
)

// three runs a test in virtual time with the members a, b and c. a was up before on its disk.
func three(t *testing.T, test func(t *testing.T, a, b, c *node)) {
	synctest.Test(t, func(t *testing.T) {
		w, files := &network{nodes: map[string]*node{}}, memfs.New()
		d, err := datadir.Open(files, time.Now, "/data", "a")
		if err != nil {
			t.Fatal(err)
		}
		first, err := d.NextIncarnation()
		if err := errors.Join(err, d.SetProposedIncarnation(first), d.SetMembers([]datadir.Member{{Node: "b", Address: "b:1", Incarnation: 9}, {Node: "c", Address: "c:1"}})); err != nil {
			t.Fatal(err)
		}
		d.Close()
		a, b, c := w.start(t, "a", files), w.start(t, "b", memfs.New()), w.start(t, "c", memfs.New())
		for _, n := range []*node{a, b, c} {
			n.group = []raftstore.Member{member("a", "a:1"), member("b", "b:1"), member("c", "c:1")}
		}
		test(t, a, b, c)
	})
}

// silence takes a question and never answers.
func silence(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }

// A node that waits for a leader has not applied its log. It still knows which incarnations it saw, so that it can refuse an old disk.
func TestIncarnationsAreKeptWithoutALeader(t *testing.T) {
	three(t, func(t *testing.T, a, _, _ *node) {
		go a.Run(t.Context())
		time.Sleep(time.Minute + refreshInterval/2)
		if got := a.newestIncarnationOf("b"); got != 9 {
			t.Errorf("without a leader it knows incarnation %d", got)
		}
		a.CaughtUp()
		time.Sleep(refreshInterval)
		if got := a.newestIncarnationOf("b"); got != 1 {
			t.Errorf("the metadata know incarnation 1, and it says %d", got)
		}
	})
}

// A member that hangs holds a start up for a moment, and hides no other's answer.
func TestSilentMember(t *testing.T) {
	three(t, func(t *testing.T, a, b, c *node) {
		b.serve = silence
		asks := func(limit time.Duration, refused bool, ask func() error) {
			t.Helper()
			began := time.Now()
			if err := ask(); (err != nil) != refused || time.Since(began) > limit {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		}
		disowned := func() error { return a.CheckStillMember(t.Context()) }
		asks(newestTimeout, false, a.AskAboutDisk)
		asks(disownedTimeout, false, disowned)
		c.group, c.excludedNodes = c.group[1:], []string{"a"}
		serve := c.serve
		c.serve = func(conn net.Conn) { time.Sleep(time.Millisecond); serve(conn) }
		asks(newestTimeout, true, a.AskAboutDisk)
		asks(disownedTimeout, true, disowned)
	})
}

// Only a member that says so has lost its data: nobody is advised to give up one that is silent.
func TestSilenceIsNoLoss(t *testing.T) {
	three(t, func(t *testing.T, a, b, c *node) {
		b.standing, c.serve = raftstore.Empty, silence
		a.LostMajority(t.Context())
		if a.WaitReason() != "" {
			t.Error(a.WaitReason())
		}
		a.group = a.group[:2]
		a.LostMajority(t.Context())
		if !strings.HasPrefix(a.WaitReason(), "1 of 2 voters") {
			t.Errorf("half of the votes are lost: %q", a.WaitReason())
		}
		b.standing = raftstore.Established
		a.LostMajority(t.Context())
		if a.WaitReason() != "" {
			t.Errorf("b has its disk again: %s", a.WaitReason())
		}
	})
}

// Questions that are cut short, too large or nonsense change nothing, and their connections end.
func TestBadQuestions(t *testing.T) {
	three(t, func(t *testing.T, a, b, _ *node) {
		large, err := msgpack.Marshal(question{Kind: askLeave, Node: strings.Repeat("c", maxMessage)})
		if err != nil {
			t.Fatal(err)
		}
		for _, sent := range [][]byte{nil, large[:30], large, []byte("GET / HTTP/1.1")} {
			conn, _ := links{a}.Dial(t.Context(), "b:1", link.ProtoMembers)
			began := time.Now()
			_, _ = conn.Write(sent)
			if got, _ := io.ReadAll(conn); len(got) > 0 || len(b.left) > 0 || time.Since(began) > askTimeout {
				t.Errorf("%d bytes: answered with %q after %v", len(sent), got, time.Since(began))
			}
		}
	})
}

// Neighbouring versions know questions and answers by these names, and skip others.
func TestNamesOnTheWire(t *testing.T) {
	three(t, func(t *testing.T, a, b, _ *node) {
		var asked map[string]string
		b.serve = func(conn net.Conn) {
			_ = msgpack.NewDecoder(conn).Decode(&asked)
			_ = msgpack.NewEncoder(conn).Encode(map[string]any{
				"standing": 2, "cluster": "c", "members": []string{"m"}, "known": true, "newest": 7, "shunned": true, "error": "no", "later": 1,
			})
		}
		got, err := ask(t.Context(), links{a}, "b:1", question{Kind: askEnter, Node: "a", Addr: "a:1"})
		if !reflect.DeepEqual(got, answer{2, "c", []string{"m"}, true, 7, true, "no", false, false}) || err == nil {
			t.Errorf("answer %+v, %v", got, err)
		}
		if !maps.Equal(asked, map[string]string{"kind": "enter", "node": "a", "addr": "a:1"}) {
			t.Errorf("question %v", asked)
		}
	})
}

// The list of members is written when it changes, again if that failed, and never emptied by a node that knows none.
func TestWhenMembersAreWritten(t *testing.T) {
	files := memfs.New()
	a := (&network{nodes: map[string]*node{}}).start(t, "a", files)
	expect := func(when string, writes int) {
		t.Helper()
		before := files.Count(memfs.OpRename)
		a.storeMembers()
		if got := files.Count(memfs.OpRename) - before; got != writes {
			t.Errorf("%s: written %d times", when, got)
		}
	}
	a.group = []raftstore.Member{member("a", "a:1")}
	files.Fault(func(memfs.Op) error { return errors.New("full") })
	expect("on a full disk", 0)
	files.Fault(nil)
	expect("with room", 1)
	expect("without a change", 0)
	a.group[0].Voter = false
	expect("without a vote", 1)
	a.group = nil
	expect("without members", 0)
}

// For every mix of four other members, recovery is advised exactly when no majority can form, and names exactly the voters without data.
func TestLostMajorityOfFive(t *testing.T) {
	const hasData, empty, off, emptyWithoutVote = 0, 1, 2, 3
	w := &network{nodes: map[string]*node{}}
	a := w.start(t, "a", memfs.New())
	w.start(t, "full", memfs.New())
	w.start(t, "empty", memfs.New()).standing = raftstore.Empty
	at := map[int]string{hasData: "full:1", empty: "empty:1", off: "off:1", emptyWithoutVote: "empty:1"}
	for mix := range 256 {
		a.group = []raftstore.Member{member("a", "a:1")}
		left, lost, advice := 1, 0, ""
		for i, name := range []string{"b", "c", "d", "e"} {
			kind := mix >> (2 * i) & 3
			m := member(name, at[kind])
			switch kind {
			case empty:
				lost, advice = lost+1, advice+" --lost "+name
			case emptyWithoutVote:
				m.Voter = false
			default:
				left++
			}
			a.group = append(a.group, m)
		}
		if left > lost {
			advice = ""
		}
		a.LostMajority(t.Context())
		if _, got, _ := strings.Cut(a.WaitReason(), "of its own: "); got != advice {
			t.Fatalf("%+v: %q, want %q", a.group, a.WaitReason(), advice)
		}
	}
}

// A node that waits for hours logs a lost majority once, and nothing while there is none.
func TestLostMajorityIsLoggedOnce(t *testing.T) {
	three(t, func(t *testing.T, a, b, c *node) {
		var log strings.Builder
		a.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		for _, s := range []raftstore.JoinState{raftstore.Established, raftstore.Empty, raftstore.Empty, raftstore.Established} {
			b.standing, c.standing = s, s
			a.LostMajority(t.Context())
		}
		if strings.Count(log.String(), "\n") != 1 {
			t.Errorf("logged:\n%s", &log)
		}
	})
}

// A node that finds itself in the current metadata asks nobody. One that does not ends if another member confirms it.
func TestCheckMember(t *testing.T) {
	three(t, func(t *testing.T, a, b, c *node) {
		b.group, c.serve = b.group[1:], silence
		if err := a.CheckMember(t.Context()); err != nil {
			t.Errorf("a member: %v", err)
		}
		a.group = a.group[1:]
		var unwelcome *RejectedError
		if err := a.CheckMember(t.Context()); !errors.As(err, &unwelcome) {
			t.Errorf("a node that was removed: %v", err)
		}
	})
}

// leaderless is a metadata group that can decide nothing.
type leaderless struct{ group }

var errNoLeader = errors.New("no leader")

func (leaderless) Admit(context.Context, raftstore.Peer) error       { return errNoLeader }
func (leaderless) KnowsMember(context.Context, string) (bool, error) { return false, errNoLeader }

// A member without a leader neither disowns a node nor lets one in.
func TestMemberWithoutALeader(t *testing.T) {
	three(t, func(t *testing.T, a, b, _ *node) {
		b.Open(leaderless{group{b}})
		if err := a.CheckStillMember(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := Enter(t.Context(), links{a}, "b:1", "x", "x:1"); err == nil || b.AnnouncedAddress("x") != "" {
			t.Errorf("entered at %q: %v", b.AnnouncedAddress("x"), err)
		}
	})
}

// deaf are links whose calls are never answered.
type deaf struct{ links }

func (deaf) Call(ctx context.Context, _, _ string, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// Peers that hang delay a stop once, not once each.
func TestLeavingPeersThatHang(t *testing.T) {
	three(t, func(t *testing.T, a, _, _ *node) {
		a.cfg.Links, a.linked = deaf{links{a}}, map[string]bool{"b": true, "c": true}
		began := time.Now()
		a.AnnounceStop()
		if time.Since(began) != leavingTimeout {
			t.Errorf("took %v", time.Since(began))
		}
	})
}

// A disk from before clusters had IDs is disowned by whoever answers, since it cannot tell clusters apart.
func TestDisownedWithoutAClusterID(t *testing.T) {
	three(t, func(t *testing.T, a, b, _ *node) {
		a.Open(unidentified{group{a}})
		b.group = b.group[1:]
		if a.CheckStillMember(t.Context()) == nil {
			t.Error("it keeps waiting for a cluster that has forgotten it")
		}
	})
}

type unidentified struct{ group }

func (unidentified) JoinStatus() raftstore.JoinStatus {
	return raftstore.JoinStatus{JoinState: raftstore.Established}
}
