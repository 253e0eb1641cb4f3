package state

import "testing"

func TestPromotionWaitsForACompleteCopy(t *testing.T) {
	const plain, withReserve = `{"ha-mode":"all"}`, `{"ha-mode":"all","ha-min-in-sync":2}`
	versions := Versions{Features: SupportedFeatures()}
	fails := func(answers bool) Command {
		return &NodesDown{Nodes: []DownNode{{Node: "a", Incarnation: 2, Reason: ReasonFailure, Answers: answers}}}
	}
	restarts := &NodeUp{Node: "a", Incarnation: 3, Versions: versions}
	for name, tc := range map[string]struct {
		flag, policy string
		end          Command
		waits        bool
		fallback     string
	}{
		"the master answers":      {FeatureRelease6, plain, fails(true), true, "b"},
		"the master has crashed":  {FeatureRelease6, plain, fails(false), false, ""},
		"the master is back":      {FeatureRelease6, plain, restarts, true, ""},
		"the reserve is up":       {FeatureRelease6, withReserve, fails(false), true, ""},
		"the flag is not enabled": {FeatureRelease4, withReserve, restarts, false, ""},
	} {
		m := newMachine(t)
		for _, node := range []string{"a", "b", "c"} {
			m.ok(&NodeUp{Node: node, Incarnation: 2, Versions: versions})
		}
		m.ok(&EnableFeature{Names: []string{FeatureRelease5, tc.flag}})
		m.policy("ha", "", tc.policy)
		id := m.declare("q", "a").ID
		for _, node := range []string{"b", "c"} {
			member, _ := m.queue(id).Member(node)
			m.ok(&DropMirror{Queue: id, Node: node, JoinIndex: member.JoinIndex, View: m.queue(id).ViewVersion})
			m.ready(id, node)
		}
		m.ok(tc.end)
		q := m.queue(id)
		if lost := q.LastLossEpoch != 0; q.AwaitsRecovery() != tc.waits || lost == tc.waits || q.Fallback() != tc.fallback {
			t.Errorf("%s: the queue is %s, with the fallback %q", name, show(q), q.Fallback())
		}
		if tc.fallback != "" {
			m.down(ReasonFailure, tc.fallback)
			if next := m.queue(id).Fallback(); next != "c" {
				t.Errorf("%s: the next fallback is %q", name, next)
			}
		}
	}
}
