package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/broker/config"
)

// TestRestoreOfRandomClusters backs up a cluster with everything that Warren can hold, and restores it under another name
// into one, two and five nodes while the tool and nodes crash. Then it restores random parts of a backup into the
// cluster that has gone on since. SEED= is the first cluster, SEEDS= how many.
func TestRestoreOfRandomClusters(t *testing.T) {
	t.Parallel()
	playSeeds(t, plot{kind: restoreKind}, 1)
}

func named(name string) func(*config.Config) {
	return func(c *config.Config) { c.ClusterName = name }
}

func restoreRandomCluster(t *testing.T, sc *Scenario) {
	seed := sc.Seed
	rng := rand.New(rand.NewPCG(seed, 46))
	old, dir := serving(t, seed, 3, named("old")), t.TempDir()
	apps := randomCluster(t, rng, old)
	time.Sleep(time.Second) // mirrors hear of deliveries
	messages := old.Nodes[0].contents()
	tool{node: oneOf(rng, old.Nodes...), dir: dir}.create()
	metadata := inventoryOf(old.Nodes[0].metadataNow())
	if unset := metadata.unset(); len(unset) > 0 {
		t.Fatalf("no random cluster sets %q. Set them in randomCluster and back them up in catalog.Export, or add them to "+
			"ofOneCluster", unset)
	}
	for _, a := range apps {
		a.play(old.Nodes[0], a.publishes)
	}
	afterwards := old.Nodes[0].contents()
	old.close()

	for _, nodes := range []int{1, 2, 5} {
		c := serving(t, rng.Uint64(), nodes, named("new"))
		crashed := restoreWithCrashes(t, rng, c, dir)
		n := oneOf(rng, c.Nodes...)
		restored := inventoryOf(n.metadataNow())
		for _, line := range metadata.without(restored) {
			if !crashed || !strings.Contains(line, `Name:"transient"`) { // it ends with its node
				t.Errorf("%d nodes lack %s", nodes, line)
			}
		}
		for _, line := range restored.without(metadata) {
			t.Errorf("%d nodes have %s", nodes, line)
		}
		compareContents(t, n.contents(), messages, crashed)
		for _, a := range apps {
			if crashed { // so that the transient queue has room again
				must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: a.vhost, Definition: `{"max-queues":500}`}))
			}
			a.play(n, a.declarations)
			a.play(n, a.publishes)
		}
		compareContents(t, n.contents(), afterwards, crashed)
		if t.Failed() {
			t.FailNow()
		}
		c.close()
	}
	restoreIntoUse(t, rng)
}

// compareContents compares all but positions, which only streams keep. After a crash any message may count as redelivered.
func compareContents(t *testing.T, got, want contents, crashed bool) {
	t.Helper()
	for name, wanted := range want {
		held := got[name]
		if name[1] == observerQueue { // each cluster has had further events
			wanted = slices.Clone(wanted[:min(len(wanted), 3)])
			held = held[:min(len(held), len(wanted))]
		}
		if len(held) != len(wanted) {
			t.Errorf("queue %q has %d messages, want %d", name, len(held), len(wanted))
			continue
		}
		for i, w := range wanted {
			g := held[i]
			if !strings.HasSuffix(name[1], "4") { // the stream of randomApplication
				g.Position = w.Position
			}
			if crashed && g.Redelivered {
				w.Redelivered = true
			}
			if !reflect.DeepEqual(g, w) {
				g.Body, w.Body = g.Body[max(0, len(g.Body)-20):], w.Body[max(0, len(w.Body)-20):]
				t.Errorf("message %d of queue %q is\n%+v, want\n%+v", i, name, g, w)
				break
			}
		}
	}
}

// restoreWithCrashes repeats a restore until it has finished. The first attempts meet a crash of the tool or of a node,
// before a random request. It reports whether a node has crashed.
func restoreWithCrashes(t *testing.T, rng *rand.Rand, c *Cluster, dir string) (crashed bool) {
	crashes := 1 + rng.IntN(3)
	for attempt := 0; attempt < crashes+5; attempt++ {
		ctx, kill := context.WithCancel(context.Background())
		due, struck, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
		var left atomic.Int64
		if attempt < crashes {
			left.Store(1 + rng.Int64N(oneOf[int64](rng, 12, 80, 160)))
		}
		b := tool{oneOf(rng, c.Nodes...), dir, func(_ string, args any) {
			if left.Add(-1) == 0 {
				close(due)
				<-struck
			}
			if concludes(args) { // a crash after the last change of the metadata is no part of the restore
				left.Store(0)
			}
		}}
		var r *backup.RestoreResult
		var err error
		go func() {
			defer close(done)
			r, err = b.tryRestore(ctx, backup.RestoreOptions{StartShovels: true})
		}()
		select {
		case <-done:
		case <-due:
			crashed = strike(rng, c, kill, struck) || crashed
			<-done
		}
		kill()
		c.Note(fmt.Sprintf("restore: %v", err))
		if err == nil && len(r.Failures) == 0 {
			checkAccount(t, r)
			return crashed
		} else if err == nil {
			c.Note(fmt.Sprintf("unfinished: %q", r.Failures))
		}
	}
	t.Fatal("the restore does not finish")
	return false
}

// strike ends the tool, a node, or both, closes struck, and returns when the node serves again.
func strike(rng *rand.Rand, c *Cluster, killTool func(), struck chan<- struct{}) (node bool) {
	kind, n := rng.IntN(4), oneOf(rng, c.Nodes...)
	c.Note(fmt.Sprintf("crash of kind %d at %s", kind, n.Name()))
	if kind < 2 {
		killTool()
	}
	if kind > 0 {
		oneOf(rng, n.Kill, n.PowerOff)()
	}
	close(struck)
	if kind == 0 {
		return false
	}
	time.Sleep(upTo(rng, oneOf(rng, time.Second/10, 5*time.Second)))
	n.ensure()
	n.metadataNow()
	return true
}

func checkAccount(t *testing.T, r *backup.RestoreResult) {
	t.Helper()
	if len(r.Losses) > 0 {
		t.Errorf("the restore reports %q", r.Losses)
	}
	for _, q := range r.Queues {
		if q.Messages != q.InBackup || q.Consumed+q.PassedOn+q.Waiting+q.Dropped > 0 {
			t.Errorf("the account of a queue without consumers is %+v", q)
		}
	}
}
