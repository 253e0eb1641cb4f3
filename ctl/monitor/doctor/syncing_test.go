package doctor

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestStalledSynchronisationIsListedWithItsCause(t *testing.T) {
	e := &examination{}
	e.Outlook.Queues = []*state.Queue{{ID: 1, Vhost: "/", Name: "moving"}, {ID: 2, Vhost: "/", Name: "stalled"}}
	e.Figures = map[uint64]info.Figures{
		1: {Known: true, Syncing: true},
		2: {Known: true, SyncStall: &info.SyncStall{Node: "rabbit@b", Seconds: 45, Cause: "a node is short of memory"}},
	}
	e.checkStalledSyncs()
	if len(e.found) != 1 || e.found[0].Kind != "sync_stalled" || e.found[0].Count != 1 {
		t.Fatalf("the findings are %+v", e.found)
	}
	for _, want := range []string{"stalled", "rabbit@b", "45", "short of memory"} {
		if subject := fmt.Sprint(e.found[0].Subjects); !strings.Contains(subject, want) {
			t.Errorf("%s does not name %q", subject, want)
		}
	}
}
