package backup

import (
	"context"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/mirror/snapshot"
)

// nodeWithQueue is a node that lists one queue.
type nodeWithQueue struct{ queue admin.BackupQueue }

func (n nodeWithQueue) Call(_ context.Context, request string, _ any, row func(any) error) error {
	if request == string(admin.BackupQueues) {
		return row(n.queue)
	}
	return row(admin.BackupClusterInfo{})
}

func (nodeWithQueue) Close() error { return nil }

// A node's survey lists only so many queues with limits. One that it leaves out must keep its surplus all the same.
func TestQueueBeyondTheSurveyKeepsItsSurplus(t *testing.T) {
	name, limit := archive.Name{VHost: "/", Name: "q"}, new(int64(2))
	node := nodeWithQueue{admin.BackupQueue{VHost: name.VHost, Name: name.Name, MaxLength: limit}}
	var obstacles []string
	r := newRestoreJob(&attempt{
		RestoreOptions: RestoreOptions{Sealed: true, OnObstacle: func(text string) { obstacles = append(obstacles, text) }},
		warned:         map[string]bool{},
		cluster: &cluster{
			info: admin.BackupClusterInfo{KeepsSurplus: true, Addresses: map[string]string{"n": ""}},
			idle: map[string][]Connection{"n": {node}},
		},
	})
	source := &archive.Queue{Name: name, MaxLength: limit, Blocks: []archive.Block{{Positions: snapshot.Between(1, 4)}}}
	q := &destination{Name: name, source: source}
	r.queues.all = []*destination{q}
	survey := admin.BackupDefineResult{Limited: make([]admin.BackupQueue, admin.MaxImportLines)}
	if err := r.limits.warnOfDrops(t.Context(), survey); err != nil {
		t.Fatal(err)
	}
	if !q.limitExempt {
		t.Error("the queue is going to drop one of its three messages")
	}
	if !slices.ContainsFunc(obstacles, func(text string) bool { return strings.Contains(text, "--vhost") }) {
		t.Errorf("the operator is not told that the forecast is incomplete: %q", obstacles)
	}
}
