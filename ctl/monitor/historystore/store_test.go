package historystore

import (
	"errors"
	"io/fs"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/admin/series"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/host/datadir"
)

var queue = series.Key{Kind: "queue", VHost: "/", Name: "caf\xe9"}

func newPast(node string, began int64) *Store {
	return New(node, time.Unix(began, 0), map[string]series.Kind{"queue": {Scope: series.ScopeMovingNode, Gauges: 1}})
}

func recorded() *Store {
	p := newPast("a", 0)
	p.Series.Add(5000, queue, []int64{7})
	p.Series.EndRound(5000, []string{"a"}, true)
	p.Events.Add(history.Event{Time: 5000, Kind: history.Alarm, Reason: history.ConditionBegan})
	return p
}

func hasAll(p *Store) bool {
	samples := p.Series.Read(series.Range{Now: 5000, Step: 5 * time.Second}, "queue", []series.Key{queue})
	return len(samples) == 1 && samples[0].Figures[0] == 7 && p.Events.IsOngoing(history.Event{Kind: history.Alarm})
}

func TestThePastTravelsThroughAPeerAndItsDisk(t *testing.T) {
	files, peer := memfs.New(), newPast("b", 0)
	err := errors.Join(peer.Open(files, "/data"), peer.Fetch(t.Context(), "a", admin.NewHandlers(nil, recorded().Handlers())), peer.Save(files, "/data"))
	restarted := newPast("b", 60)
	if err = errors.Join(err, restarted.Open(files, "/data")); err != nil || !hasAll(restarted) {
		t.Fatalf("the past is not whole after a restart: %v", err)
	}
	if err := errors.Join(files.RemoveAll("/data/"+datadir.History), restarted.Save(files, "/data")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a node that was reset stores the past of its old cluster: %v", err)
	}
}

func TestADamagedFileIsNotUsed(t *testing.T) {
	files, p := memfs.New(), recorded()
	if err := errors.Join(p.Open(files, "/data"), p.Save(files, "/data")); err != nil {
		t.Fatal(err)
	}
	whole, err := vfs.ReadFile(files, fileIn("/data", wholeFile))
	if err != nil {
		t.Fatal(err)
	}
	for i := range whole {
		whole[i] ^= 1
		if newPast("a", 60).decode(whole[:i]) == nil || newPast("a", 60).decode(whole) == nil {
			t.Fatalf("damage at byte %d is not noticed", i)
		}
		whole[i] ^= 1
	}
}
