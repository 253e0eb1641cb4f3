package cold

import (
	"strings"
	"testing"

	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

// The queue has changed its master since its promotion with loss, so only its holder shows that messages are missing.
func TestHolderWhoseDirectoryIsAbsent(t *testing.T) {
	q := &state.Queue{Durable: true, Epoch: 3, LastLossEpoch: 2, Master: "a", Members: []state.Member{{Node: "a"}, {Node: "b", Holder: true}}}
	wanted := snapshot.Between(1, 2001)
	copies := []*queueCopy{{Survey: snapshot.Survey{Losses: &snapshot.Losses{Count: 2000, Positions: wanted}}, wanted: wanted}}
	e := &evidence{dirs: []*dataDir{{identity: datadir.Identity{Node: "a"}}}}
	if got := e.returningReason(q, copies, nil); !strings.HasPrefix(got, "2000 messages may still return from b") {
		t.Errorf("without the holder's directory, the reason is %q", got)
	}
	if got := e.returningReason(q, copies, []piece{{positions: wanted}}); got != "" {
		t.Errorf("with all messages from another copy, the reason is %q", got)
	}
	e.dirs = append(e.dirs, &dataDir{identity: datadir.Identity{Node: "b"}})
	if got := e.returningReason(q, copies, nil); got != "" {
		t.Errorf("with the holder's empty directory, the reason is %q", got)
	}
}
