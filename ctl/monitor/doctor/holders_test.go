package doctor

import (
	"fmt"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// saysOf checks the text of the findings of one kind.
func saysOf(t *testing.T, f Facts, kind, want, unwanted string) {
	t.Helper()
	var text string
	for _, found := range Examine(f).Findings {
		if found.Kind == kind {
			text += fmt.Sprintf("%+v\n", found)
		}
	}
	if !strings.Contains(text, want) || strings.Contains(text, unwanted) {
		t.Errorf("%s should say %q, and not %q:\n%s", kind, want, unwanted, text)
	}
}

// withoutNodeC returns facts in which the node c is down, and the queue has the given mirrors.
func withoutNodeC(mirrors ...state.Member) Facts {
	f := healthy()
	delete(f.Reports, "c")
	f.Cluster.Nodes[2].Status, f.Outlook.Nodes[2].Status = "down", state.NodeDown
	q := f.Outlook.Queues[0]
	q.Members = append(q.Members[:1], mirrors...)
	return f
}

func TestMessagesOfAHolderAreNotCalledLost(t *testing.T) {
	f := withoutNodeC(state.Member{Node: "c", State: state.MemberAway, Holder: true})
	f.Figures[1] = info.Figures{Known: true, Lost: 7}
	saysOf(t, f, "messages_lost", "Start c with the old data. The messages that are on disk there then return by themselves.", "has lost")
	f.Outlook.Queues[0].Members[1] = state.Member{Node: "b", State: state.MemberUp, Holder: true}
	saysOf(t, f, "messages_lost", "The master is fetching them", "Start")
	f.Outlook.Queues[0].Members[1].Holder = false
	saysOf(t, f, "messages_lost", "1 queue has lost messages", "by themselves")
}

func TestStandInNeedsNoSyncQueue(t *testing.T) {
	f := withoutNodeC(state.Member{Node: "b", State: state.MemberUp, Temporary: true}, state.Member{Node: "c", State: state.MemberAway, AutoSync: true})
	withPolicy(t, `{"ha-mode":"exactly","ha-params":2}`)(&f)
	saysOf(t, f, "queues_one_disk", "new messages also go to a temporary stand-in on b", "sync_queue")
	saysOf(t, f, "queues_one_disk", "CausedBy:node_down", "sync_queue")
	f.Outlook.Queues[0].Members[1].Temporary = false
	saysOf(t, f, "queues_one_disk", "sync_queue", "stand-in")
}

func TestOwedSetNeedsNoSalvage(t *testing.T) {
	f := healthy()
	f.Outlook.Queues[0].LateEnds = []state.LateEnd{{Epoch: 2, Messages: 3}}
	sets := []admin.QuarantineSet{{Name: "set", VHost: "/", Queue: "-q", ID: 1, Messages: 3, Reason: mirror.WhyDiverged, Owed: true}}
	reporting(func(r *admin.NodeReport) { r.Quarantine = sets })(&f)
	saysOf(t, f, "messages_in_doubt", "they return from b by themselves as soon as the queue runs and has room", "salvage")
	sets[0].Owed = false
	saysOf(t, f, "messages_in_doubt", "rabbitmqctl -n b salvage set", "seven days")
}
