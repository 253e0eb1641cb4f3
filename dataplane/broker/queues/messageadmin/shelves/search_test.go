package shelves

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestListsOfAllNodesAreMergedInOrder(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		q := r.declare("q", a)
		r.remove(q, removal{cause: backingqueue.Purged, epoch: 1, seqs: span(1, 3000, 2)}, a)
		r.remove(q, removal{cause: backingqueue.Purged, epoch: 1, seqs: span(2, 3000, 2)}, b)
		r.remove(q, removal{cause: backingqueue.Purged, epoch: 2, seqs: span(2990, 3010, 1)}, c) // a failover has reused positions
		r.remove(q, removal{cause: backingqueue.Expired, epoch: 2, seqs: span(3011, 3020, 1)}, a, b, c)
		r.want(r.search(listing("q", purged)), bodies("q", span(1, 3000, 1)...), bodies("q", span(2990, 3010, 1)...))
		if r.lastSteps > 6 {
			t.Errorf("the search has taken %d steps", r.lastSteps)
		}

		s := listing("q", backingqueue.AnyCause)
		s.Select.Limit, s.Select.Body = 4, "q/29"
		r.want(r.search(s), bodies("q", 29, 290, 291, 292))
		s.Detail, s.Select.Limit = selection.Counts, 20
		if got := r.search(s).tally.Messages; got != 20 {
			t.Errorf("the count up to 20 is %d", got)
		}
		s.Select, s.By = selection.Selection{}, []selection.Facet{"removal", "queue"}
		groups := r.search(s).tally.Groups
		if len(groups) != 2 || groups[0].Messages != 3021 || groups[1].Messages != 10 ||
			groups[1].Values != (selection.Values{"expired", "q"}) {
			t.Errorf("the groups are %v", groups)
		}
	})
}

func TestIDsAndTimesSelect(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		q := r.declare("q", a)
		r.purge(q, 1, 5000, a)
		time.Sleep(10 * time.Minute)
		r.purge(q, 5001, 5002, a)
		s := listing("q", purged)
		ids := r.search(s).ids
		other := ids[7]
		other.Epoch++
		s.Select.IDs = []selection.ID{ids[3], other, ids[4999], {Queue: q.ID, Epoch: 1, Seq: 9}}
		r.want(r.search(s), bodies("q", 4, 5000))

		s = listing("q", purged)
		s.Removed.Since.Age = time.Minute
		r.want(r.search(s), bodies("q", 5001, 5002))
		s.Removed.Since, s.Removed.Until.Age = selection.Moment{}, time.Minute
		r.want(r.search(s), bodies("q", span(1, 5000, 1)...))
		s.Removed.Until, s.Select.NewerThan = selection.Moment{}, time.Minute
		r.want(r.search(s), bodies("q", 5001, 5002))
	})
}

func TestStepsAreBoundedInBytesAndReadLocally(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const size = 3 << 20
		r.remove(r.declare("q", a), removal{cause: backingqueue.Purged, epoch: 1, seqs: span(1, 8, 1), size: size}, a, b)
		r.want(r.search(listing("q", purged)), bodies("q", span(1, 8, 1)...))
		if r.longest >= selection.StepBytes+size || r.calls[b+" "+callScan] > 0 {
			t.Errorf("a step has had %d bytes, and the calls are %v", r.longest, r.calls)
		}
	})
}

func TestMessagesThatTheQueueHoldsAreSkipped(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.purge(r.declare("q", a), 1, 4, a)
		r.held = []uint64{2, 3}
		r.want(r.search(listing("q", purged)), bodies("q", 1, 4))
	})
}

func TestAnotherNodeReadsWhatOneCannot(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.purge(r.declare("q", a, b), 1, 3, a, b)
		damage := func(op memfs.Op) error {
			if op.Kind == memfs.OpRead && strings.Contains(op.Path, "journal") {
				return unix.EIO
			}
			return nil
		}
		r.nodes[a].fs.Fault(damage)
		r.want(r.search(listing("q", purged)), bodies("q", 1, 2, 3))
		r.nodes[b].fs.Fault(damage)
		if got := r.search(listing("q", purged)); len(got.bodies) > 0 || got.Unreadable != 3 || got.IsComplete() {
			t.Errorf("found %+v", got)
		}
	})
}

func TestSilentNodeDelaysOneStepAndMattersOnlyWithTheLastCopy(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.purge(r.declare("mirrored", a, b), 1, 20_000, a, b)
		r.purge(r.declare("single", b), 1, 2, b)
		r.nodes[b].isSilent = true
		began := time.Now()
		r.want(r.search(listing("mirrored", purged)), bodies("mirrored", span(1, 20_000, 1)...))
		if took := time.Since(began); took > 2*patience || r.lastSteps < 4 {
			t.Errorf("%d steps have taken %v", r.lastSteps, took)
		}
		for _, name := range []string{"single", "misspelt"} {
			if got := r.search(listing(name, purged)); len(got.Unknown) != 1 ||
				!strings.HasSuffix(got.Unknown[0].Reason, b+" does not answer") {
				t.Errorf("%s: found %+v", name, got)
			}
		}
	})
}

func TestEarlierQueuesComeFirstAndNeedTheRight(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.purge(r.declare("q", b), 7, 8, b)
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		r.want(r.search(listing("q", purged)), bodies("q", 7, 8))
		r.purge(r.declare("secret", a), 1, 1, a)
		r.purge(r.declare("q", a), 1, 2, a)
		r.want(r.search(listing("q", purged)), bodies("q", 7, 8, 1, 2))
		r.want(r.search(listing("", purged)), bodies("q", 7, 8), bodies("secret", 1), bodies("q", 1, 2))
		r.isTenant = true
		r.want(r.search(listing("q", purged)), bodies("q", 1, 2))
		r.want(r.search(listing("", purged)), bodies("q", 1, 2))
	})
}

func TestSearchOfAVhostGoesThroughSeveralBatches(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		var want []string
		for i := range batchQueues + 20 {
			name, node := strconv.Itoa(i), []string{a, b}[i%2]
			if q := r.declare(name, node); i%50 < 2 || i == batchQueues {
				r.purge(q, 1, 1, node)
				want = append(want, name+"/1")
			}
		}
		r.want(r.search(listing("", purged)), want)
		r.declare("uncovered")
		if got := r.search(listing("", purged)); len(got.Unknown) != 1 || got.Unknown[0].Queue != "uncovered" {
			t.Errorf("unknown are %+v", got.Unknown)
		}
	})
}

func (r *rig) replaySearch(node string) *Search {
	s, err := r.nodes[node].SearchForReplay(r.t.Context(), selection.TaskRequest{
		VHost: "/", Queue: "q", Removed: listing("q", purged).Removed,
	}, r)
	must.Succeed(r.t, err)
	return s
}

func TestReplayDoesNotChaseItsOwnRemovalsAndAnyMarkCounts(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		q := r.declare("q", a)
		r.purge(q, 1, 3, a)
		s := r.replaySearch(b)
		r.purge(q, 4, 6, a)
		found, page, err := s.Next(t.Context(), 0)
		if err != nil || !slices.Equal(seqsOf(found.Hits), span(1, 3, 1)) {
			t.Fatalf("the replay has found %v: %v", found.Hits, err)
		}
		r.nodes[a].isSilent = true
		must.Succeed(t, page.MarkReplayed(t.Context(), []uint64{1, 3}))
		r.nodes[a].isSilent, r.nodes[b].isSilent = false, true
		if got := r.search(listing("q", purged)); got.replayed != 2 || len(got.bodies) != 6 {
			t.Errorf("found %+v", got)
		}
	})
}

func TestOneReplayAtATimeInTheCluster(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.declare("q", a)
		release, err := r.replaySearch(a).Claim(t.Context())
		must.Succeed(t, err)
		for _, node := range []string{a, b} {
			if _, err := r.replaySearch(node).Claim(t.Context()); err == nil || !strings.Contains(err.Error(), a+" is replaying") {
				t.Errorf("a second claim at %s: %v", node, err)
			}
		}
		release()
		_, err = r.replaySearch(b).Claim(t.Context())
		must.Succeed(t, err)
	})
}

func TestForgetCoversExactlyItsQueueAndThePast(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.purge(r.declare("q", b), 7, 7, b)
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		q := r.declare("q", a, c)
		r.purge(q, 1, 2, a, c)
		r.nodes[c].isSilent = true
		absent, err := r.nodes[a].Forget(t.Context(), state.ErasureScope{Vhost: "/", Queue: q.ID}, 0)
		if err != nil || !slices.Equal(absent, []string{c}) {
			t.Fatalf("absent are %v: %v", absent, err)
		}
		r.nodes[c].isSilent = false
		r.purge(q, 3, 3, a, c)
		r.want(r.search(listing("q", purged)), bodies("q", 7, 3))
		_, err = r.nodes[a].Forget(t.Context(), state.ErasureScope{Vhost: "/", Name: "q"}, 0)
		must.Succeed(t, err)
		r.want(r.search(listing("q", purged)))
	})
}

func TestNodeWithOldMetadataDoesNotAnswer(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.declare("q", a)
		r.nodes[b].cfg.View = func(f func(*state.State)) { f(state.New()) }
		r.meta.Must(&state.ForgetRemoved{Scope: state.ErasureScope{Vhost: "/"}, Until: now()})
		if s := r.replaySearch(a); !slices.Equal(s.silent, []string{b}) {
			t.Errorf("silent are %v", s.silent)
		}
	})
}

func TestKeptDescribesOnlyTheRecentPurge(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		q := r.declare("q", a)
		kept := func() selection.Kept { return r.nodes[b].Kept(t.Context(), q, backingqueue.Purged, time.Second) }
		r.purge(q, 1, 2, a)
		if got := kept(); int64(got.Since) != int64(now()) || got.Partly {
			t.Errorf("kept is %+v", got)
		}
		if r.nodes[a].isFull = true; !kept().Partly {
			t.Error("a full disk keeps all")
		}
		time.Sleep(time.Minute)
		if kept() != (selection.Kept{}) {
			t.Error("an earlier purge counts")
		}
	})
}

func TestSearchGoesOnIfItsQueueGoesDownOrIsDeleted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.purge(r.declare("q", a), 1, 2, a)
		r.failMaster = func() { r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"}) }
		r.want(r.search(listing("q", purged)), bodies("q", 1, 2))

		r.purge(r.meta.Declare("away", c), 1, 1, a)
		r.failMaster = func() { r.meta.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: c, Incarnation: 1}}}) }
		if got := r.search(listing("away", purged)); len(got.bodies) != 1 || !strings.Contains(strings.Join(got.Notes, " "), "is down") {
			t.Errorf("found %+v", got)
		}
	})
}
