package mastership_test

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/state"
)

// story takes a queue through failures in the real metadata, so that the records are those that a cluster would have.
type story struct {
	*brokertest.Metadata
	queue       uint64
	incarnation map[string]uint64
}

// newStory declares a queue with its master on a, in a cluster of the given nodes. kind is a type of queue, "transient", or the further
// keys of a policy that mirrors the queue to all nodes. The mirrors are in the view, but not synchronised.
func newStory(t *testing.T, nodes, kind string) *story {
	s := &story{Metadata: brokertest.NewMetadata(t, strings.Split(nodes, "")...), incarnation: map[string]uint64{}}
	s.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: brokertest.Self, Incarnation: 1, Reason: state.ReasonShutdown}}})
	s.Must(&state.ForgetNode{Node: brokertest.Self})
	declare := &state.DeclareQueue{Vhost: "/", Name: "q", Durable: kind != "transient", Node: "a", Owner: state.Owner{Node: "a", Incarnation: 1}}
	switch kind {
	case "unmirrored":
	case "transient":
		s.SetPolicy("q", `{"ha-mode":"all"}`)
	case "quorum", "stream":
		size := map[string]string{"quorum": "x-quorum-initial-group-size", "stream": "x-initial-cluster-size"}[kind]
		declare.EquivalenceArgs = []state.Argument{
			{Key: state.ArgQueueType, Type: "longstr", Text: kind}, {Key: size, Type: "signedint", Text: fmt.Sprint(len(nodes))},
		}
		if kind == "stream" { // the arguments are sorted by key
			declare.EquivalenceArgs[0], declare.EquivalenceArgs[1] = declare.EquivalenceArgs[1], declare.EquivalenceArgs[0]
		}
	default:
		s.SetPolicy("q", `{"ha-mode":"all"`+kind+`}`)
	}
	s.queue = s.Must(declare).Queue
	for _, m := range s.Queue(s.queue).Members {
		s.incarnation[m.Node] = 1
		if m.Node != "a" {
			s.play("damaged " + m.Node)
		}
	}
	return s
}

// play does one step, which is a verb and the nodes that it concerns.
func (s *story) play(step string) {
	verb, nodes, _ := strings.Cut(step, " ")
	var down []state.DownNode
	for node := range strings.SplitSeq(nodes, "") {
		q := s.Queue(s.queue)
		m, _ := q.Member(node)
		report := &state.MirrorUnsynchronised{Queue: q.ID, Node: node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex}
		switch verb {
		case "sync":
			s.Mirror(q.ID, node)
		case "fail", "falter": // a node that falters is declared down, although it still answers
			down = append(down, state.DownNode{Node: node, Incarnation: m.Incarnation, Reason: state.ReasonFailure, Answers: verb == "falter"})
		case "stop":
			down = append(down, state.DownNode{Node: node, Incarnation: m.Incarnation, Reason: state.ReasonShutdown})
		case "start":
			s.incarnation[node]++
			s.Must(&state.NodeUp{Node: node, Incarnation: s.incarnation[node], Versions: state.Versions{Features: state.SupportedFeatures()}})
		case "forget":
			s.Must(&state.ForgetNode{Node: node})
		case "recover":
			s.Must(&state.RecoverQueue{Queue: q.ID, Epoch: q.Epoch, Node: node, Incarnation: m.Incarnation})
			s.Must(&state.MasterActing{Queue: q.ID, Epoch: q.Epoch + 1, Node: node, Incarnation: m.Incarnation})
		case "unwritten", "empty", "damaged", "torn":
			report.Unwritten, report.Written, report.UnlessLast = verb == "unwritten", verb == "damaged" || verb == "torn", verb == "torn"
			s.Must(report)
		default:
			panic("unknown step " + step)
		}
	}
	if len(down) > 0 {
		s.Must(&state.NodesDown{Nodes: down})
	}
}

func (s *story) outcome() string {
	q := s.Queue(s.queue)
	if q == nil {
		return "deleted"
	}
	o := mastership.OutageOf(q)
	if o.Kind == mastership.NoOutage {
		return "runs on " + q.Master
	}
	text := string(o.Kind)
	if len(o.From) > 0 {
		text += " from " + strings.Join(o.From, "")
	}
	if len(o.Awaited) > 0 {
		text += " for " + strings.Join(o.Awaited, "")
	}
	if o.TooFewCopies && o.Kind.EndsByItself() {
		text += ", too few"
	}
	return text
}

func TestWhatAQueueWaitsFor(t *testing.T) {
	const (
		plain      = ""
		whenSynced = `,"ha-promote-on-failure":"when-synced"`
		onShutdown = `,"ha-promote-on-shutdown":"always"`
		minimum    = `,"ha-min-in-sync":2`
	)
	for _, tc := range []struct{ nodes, kind, steps, want string }{
		// The master goes, and leaves an unsynchronised mirror.
		{"ab", plain, "fail a", "runs on b"},
		{"ab", plain, "stop a", "awaits_complete_copy from b for a"},
		{"ab", onShutdown, "stop a", "runs on b"},
		{"ab", whenSynced, "fail a", "awaits_complete_copy from b for a"},
		{"ab", whenSynced, "stop a", "awaits_complete_copy from b for a"},
		{"ab", whenSynced + onShutdown, "stop a", "awaits_complete_copy from b for a"},
		{"ab", whenSynced, "fail a, start a", "resumes from a"},
		{"ab", "transient", "stop a", "deleted"},
		{"ab", "transient", "fail ab", "deleted"},

		// The master's node still answers, so the promotion is deferred.
		{"abc", plain, "falter a", "falls_back from b for a"},
		{"abc", plain, "falter a, fail b", "falls_back from c for a"},
		{"abc", plain, "falter a, fail bc", "awaits_complete_copy for a"},
		{"abc", plain, "falter a, start a", "resumes from a"},
		{"abc", whenSynced, "falter a", "awaits_complete_copy from bc for a"},

		{"ab", "unmirrored", "fail a", "awaits_complete_copy for a"},
		{"ab", "unmirrored", "fail a, start a", "resumes from a"},
		{"ab", "unmirrored", "fail a, start a, empty a", "runs on a"},

		// All copies go at once.
		{"abc", plain, "sync bc, fail abc", "awaits_complete_copy for abc"},
		{"abc", plain, "sync bc, fail abc, start a", "resumes from a"},
		{"abc", plain, "sync bc, fail abc, start b", "resumes_after_wait from b for a"},
		{"abc", plain, "sync bc, fail abc, start bc", "resumes from bc"},
		{"abc", plain, "sync b, fail abc, start c", "awaits_complete_copy from c for ab"},
		{"ab", "quorum", "sync b, fail ab, start b", "resumes_after_wait from b for a, too few"},
		{"ab", "quorum", "sync b, fail ab, start a", "resumes from a, too few"},
		{"abc", "quorum", "sync bc, fail abc, start b", "resumes_after_wait from b for a, too few"},
		{"abc", "quorum", "sync bc, fail abc, start bc", "resumes from bc"},
		{"abcde", "quorum", "sync bcde, fail abcde, start b", "resumes_after_wait from b for a, too few"},
		{"abcde", "quorum", "sync bcde, fail abcde, start bc", "resumes from bc, too few"},
		{"abcde", "quorum", "sync bcde, fail abcde, start bcd", "resumes from bcd"},
		{"abc", "stream", "sync bc, fail abc", "awaits_complete_copy for abc"},
		{"abc", "stream", "sync bc, fail abc, start c", "resumes_after_wait from c for a, too few"},

		// The copies go in turn. The one whose leaving stops the confirms is in the reserve.
		{"abc", "quorum", "sync bc, fail c, fail b, fail a, start c", "awaits_complete_copy from c for ab"},
		{"abc", "quorum", "sync bc, fail c, fail b, fail a, start b", "resumes_after_wait from b for a, too few"},
		{"abc", "quorum", "sync bc, fail c, fail b, fail a, start bc", "resumes from b"},
		{"ab", plain, "sync b, fail b, fail a, start b", "awaits_complete_copy from b for a"},
		{"ab", minimum, "sync b, fail b, fail a, start b", "resumes_after_wait from b for a, too few"},
		{"abc", minimum, "sync b, fail b, start b, stop a", "resumes from b"},

		// Copies return with less than they should have.
		{"ab", plain, "sync b, fail ab, start a, unwritten a", "awaits_complete_copy from a for b"},
		{"ab", plain, "sync b, fail ab, start a, unwritten a, start b", "resumes from b"},
		{"ab", plain, "sync b, fail ab, start ab, unwritten ab", "resumes from ab"},
		{"ab", plain, "sync b, fail ab, start a, torn a", "awaits_complete_copy from a for b"},
		{"ab", plain, "sync b, fail ab, start ab, torn a, empty b", "resumes from a"},
		{"ab", plain, "fail ab, start a, empty a", "awaits_any_copy from a for b"},
		{"ab", plain, "fail ab, start a, empty a, start b", "runs on b"},
		{"ab", whenSynced, "fail ab, start a, empty a", "awaits_operator from a for b"},
		{"ab", whenSynced, "fail ab, start a, empty a, start b", "awaits_operator from ab"},
		{"ab", whenSynced, "fail a, start a, damaged a", "awaits_operator from ab"},
		{"ab", "quorum", "sync b, fail ab, start ab, damaged ab", "awaits_operator from ab"},

		// A late copy was not compared when the queue last continued, and is no longer complete.
		{"ab", plain, "sync b, fail ab, start b, recover b, fail b, start a", "awaits_complete_copy from a for b"},

		// An operator removes the last master's node.
		{"abc", plain, "sync bc, fail abc, forget a", "awaits_complete_copy for bc"},
		{"abc", plain, "sync bc, fail abc, forget a, start b", "resumes from b"},
		{"abc", plain, "sync bc, fail abc, forget a, start c", "resumes_after_wait from c for b"},
		{"ab", plain, "fail ab, forget a", "awaits_any_copy for b"},
		{"ab", plain, "fail ab, forget a, start b", "runs on b"},
		{"ab", whenSynced, "fail ab, forget a", "awaits_operator for b"},
		{"ab", whenSynced, "fail ab, forget a, start b", "awaits_operator from b"},
	} {
		t.Run(tc.nodes+" "+tc.kind+" "+tc.steps, func(t *testing.T) {
			s := newStory(t, tc.nodes, tc.kind)
			for step := range strings.SplitSeq(tc.steps, ", ") {
				s.play(step)
			}
			if got := s.outcome(); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			// Clients are made to wait for exactly those queues that continue by themselves.
			if q := s.Queue(s.queue); q != nil && q.AwaitsRecovery() != mastership.OutageOf(q).Kind.EndsByItself() {
				t.Errorf("AwaitsRecovery is %t", q.AwaitsRecovery())
			}
		})
	}
}
