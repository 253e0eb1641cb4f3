package messageadmin

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/queue/selection"
)

func TestIDsHoldOnlyInTheirCluster(t *testing.T) {
	atDesk(t, some(1), func(t *testing.T, d *desk) {
		q, _ := d.queue("/", "q")
		found, err := d.Search(d.ctx, selection.Search{VHost: "/", Queue: "q", Select: selection.Selection{Limit: 1}})
		if err != nil {
			t.Fatal(err)
		}
		own, foreign := found.ID(&found.Hits[0]), selection.ID{Queue: q.ID + selection.ClusterTag("another")}
		got := d.selectionForMaster(q, selection.Selection{IDs: []selection.ID{own, foreign}})
		if !own.HasClusterTag() || got.IDs[0].Queue != q.ID || got.IDs[1].Queue == q.ID {
			t.Errorf("for %v and %v, the master gets %v", own, foreign, got.IDs)
		}
		if _, err := d.try(selection.TaskRequest{Select: got}); !strings.Contains(fmt.Sprint(err), "of an older version") {
			t.Errorf("a deletion by an id without a mark: %v", err)
		}
	})
}
