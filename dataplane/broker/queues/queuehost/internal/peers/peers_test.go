package peers

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// played is node a of the cluster a, b, c. It keeps the probes and the last echo that it sends, and runs background work on request.
type played struct {
	Node
	now        time.Duration
	sent       uint64
	probes     map[string][]probe
	echo       mastership.Echo
	background []func(context.Context)
}

func play() *played {
	p := &played{now: time.Minute, probes: map[string][]probe{}}
	p.Node = Node{
		Name: "a", Log: slog.New(slog.DiscardHandler), Links: p, Uptime: func() time.Duration { return p.now },
		Go:       func(f func(context.Context)) { p.background = append(p.background, f) },
		DiskWork: func() mastership.DiskStats { return mastership.DiskStats{} },
		Record: func(node string) *state.Node {
			return map[string]*state.Node{"a": {}, "b": {Zone: "east"}, "c": {}}[node]
		},
		NodesUp: func() []protocol.NodeID { return nil }, Prioritise: func([]uint64) {}, HasLossyLinks: func(string) bool { return false },
	}
	return p
}

func (p *played) Send(node string, kind link.FrameKind, parts ...[]byte) error {
	if kind == FrameEcho {
		p.echo = mastership.Echo{}
		return link.Unmarshal(parts[0], &p.echo)
	}
	var one probe
	err := link.Unmarshal(parts[0], &one)
	p.probes[node] = append(p.probes[node], one)
	return err
}

func (p *played) Call(context.Context, string, string, []byte) ([]byte, error) {
	return nil, context.DeadlineExceeded
}
func (p *played) Traffic() (sent, received uint64)         { return p.sent, 0 }
func (p *played) Received(string) uint64                   { return 0 }
func (p *played) RoundTrip(string) time.Duration           { return 0 }
func (p *played) Timeout(work time.Duration) time.Duration { return work }

// queueOn returns a running queue with synchronised copies on the nodes. The first is master.
func queueOn(nodes ...string) *state.Queue {
	q := &state.Queue{ID: 1, Status: state.QueueRunning, Master: nodes[0]}
	for _, node := range nodes {
		q.Members = append(q.Members, state.Member{Node: node, State: state.MemberUp, Synchronised: true})
	}
	return q
}

func TestZoneOfAnUnknownNodeIsEmpty(t *testing.T) {
	wantEqual(t, "zones", []string{play().zoneOf("b"), play().zoneOf("d")}, []string{"east", ""})
}

func TestOnlyTheMirrorsOfAMasterThatHasWaitedAreProbed(t *testing.T) {
	const began = time.Second
	node, q := play(), queueOn("a", "b", "c")
	q.Members[2].State = state.MemberAway
	p, many := NewProbes(&node.Node), slices.Repeat([]Ring{{q, began}}, maxNamed+1)
	p.Tick(began, 0, []Ring{{Queue: q}})
	p.Tick(began+suspectAfter-1, 0, many)
	wantEqual(t, "nodes that are probed early", len(node.probes), 0)
	p.Tick(began+suspectAfter, 0, many)
	wantEqual(t, "probes", node.probes, map[string][]probe{"b": {{Sent: began + suspectAfter, Waiting: slices.Repeat([]uint64{1}, maxNamed)}}})
}

// The quiet nodes are those of all rings, so a ring also meets nodes that are not its members.
func TestSilentMirrorIsNamedOnlyForARingThatCanSpareIt(t *testing.T) {
	node := play()
	p, began := NewProbes(&node.Node), node.now
	rings := []Ring{{queueOn("a", "c"), began}, {queueOn("a", "d"), began}, {queueOn("a", "b", "c"), began}}
	var silent []SilentMirror
	elections := 0
	for ; node.now < began+time.Second; node.now += mastership.ProbeInterval {
		echo, _ := link.Marshal(mastership.Echo{Sent: node.now, Silences: map[string]time.Duration{"c": node.now - began}})
		wantEqual(t, "error", p.HandleFrame("b", FrameEcho, echo), nil)
		if silent = p.Tick(node.now, 0, rings); len(silent) > 0 && silent[0].AskElection {
			elections++
		}
	}
	wantEqual(t, "silent mirrors", silent, []SilentMirror{{Ring: 2, Member: rings[2].Queue.Members[2]}})
	wantEqual(t, "elections within a second", elections, 1)
}

func TestEchoTellsOfTheProbesTransferAndOfKnownNodes(t *testing.T) {
	node := play()
	p := NewProbes(&node.Node)
	p.answer("b", probe{Lead: true})
	node.now += time.Millisecond
	p.answer("b", probe{Padding: make([]byte, 10), About: []string{"a", "c", "unknown"}})
	wantEqual(t, "padding", node.echo.Padding, 10)
	wantEqual(t, "time of the transfer", node.echo.Transfer, time.Millisecond)
	wantEqual(t, "silences", node.echo.Silences, map[string]time.Duration{"c": 0})
	p.answer("b", probe{})
	wantEqual(t, "time of the transfer without padding", node.echo.Transfer, 0)
}

func TestOwnRateOfSendingIsMeasuredOnceASecondWhileNodesAreSampled(t *testing.T) {
	node := play()
	p := NewProbes(&node.Node)
	p.sampling["b"], p.sent, p.sentAt, node.sent = 4*time.Second, 100, 3*time.Second, 400
	p.sample(4*time.Second - 1)
	wantEqual(t, "rate of sending within a second", p.sendRate, 0)
	p.sample(4 * time.Second)
	wantEqual(t, "rate of sending", p.sendRate, 300)
	p.sample(4*time.Second + 1)
	wantEqual(t, "nodes that are still sampled", len(p.sampling), 0)
}

func TestLossyMirrorStaysOutOnlyOfAQueueThatCanSpareIt(t *testing.T) {
	node, spare, needed := play(), queueOn("a", "b", "c"), queueOn("a", "c")
	s := NewSuspects(&node.Node)
	wantEqual(t, "a node without a record stays out", s.KeepOut(spare, "c"), false)
	node.HasLossyLinks = func(node string) bool { return node == "c" }
	s.byNode["c"] = &suspect{measuring: true}
	got := []bool{s.KeepOut(spare, "c"), s.KeepOut(needed, "c"), s.KeepOut(spare, "b")}
	wantEqual(t, "a spare, a needed and a sound mirror stay out", got, []bool{true, false, false})
}

func TestSuspectIsMeasuredAgainstTheLoadSinceItBecameOne(t *testing.T) {
	node := play()
	s := NewSuspects(&node.Node)
	node.sent = 100
	s.Add("b")
	node.now, node.sent = node.now+2*time.Second, 110
	s.measure(t.Context(), "b", s.byNode["b"])
	wantEqual(t, "bytes a second", s.byNode["b"].capacity.Load, 5)
}

func TestMeasurementOfASuspectIsRenewedWhenItIsTooOld(t *testing.T) {
	for age, measurements := range map[time.Duration]int{capacityAge: 0, capacityAge + 1: 1} {
		node := play()
		s := NewSuspects(&node.Node)
		s.byNode["c"] = &suspect{measured: node.now - age}
		s.KeepOut(queueOn("a", "b", "c"), "c")
		wantEqual(t, "measurements", len(node.background), measurements)
	}
}
