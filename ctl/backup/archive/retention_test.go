package archive

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/clock"
	"warren/metadata/base/must"
)

const day = 24 * time.Hour

// holding returns a queue with the messages from first up to, but without, end.
func holding(first, end uint64) *Queue {
	q := &Queue{Name: Name{"/", "q"}, ID: 7, Term: "1 a 1 1", Next: end}
	if first < end {
		q.Blocks = []Block{{Epoch: 1, Positions: snapshot.Between(first, end)}}
	}
	return q
}

// with returns the queue after a change.
func with(q *Queue, change func(*Queue)) *Queue {
	change(q)
	return q
}

func purgedAt(at clock.Even) func(*Queue) { return func(q *Queue) { q.PurgedAt = at } }

func promotedWithLoss(q *Queue) { q.Term, q.LossEpoch, q.Lost = "2 b 1 1", 2, 10 }

// step is a cut of a cluster with one queue.
type step struct {
	queue  *Queue // nil: the cut does not have the queue
	unread bool
	fate   admin.QueueFate
	now    clock.Even
}

// keptAfter applies the follower's rule after each step, and describes the parts that remain.
func keptAfter(steps []step) string {
	var backups, parts []*Backup
	var complete *Backup
	for i, s := range steps {
		b := &Backup{ID: fmt.Sprint(i), KeepDeleted: day}
		if s.queue != nil {
			b.Queues = []Queue{*s.queue}
		}
		if s.unread {
			b.Missing = []MissingQueue{{Name: Name{"/", "q"}}}
		} else {
			complete = b
		}
		cuts := slices.Compact([]*Backup{b, complete})
		parts = keptParts(append([]*Backup{b}, backups...), []string{b.ID, complete.ID}, s.now, Fates{7: s.fate})
		backups = slices.SortedFunc(slices.Values(slices.Concat(cuts, parts)), func(a, b *Backup) int { return strings.Compare(b.ID, a.ID) })
	}
	var texts []string
	for _, part := range slices.Backward(parts) {
		q := part.Queues[0]
		texts = append(texts, fmt.Sprintf("%s: %d %s", part.ID, q.Messages(), q.Kept.Cause))
	}
	return strings.Join(texts, ", ")
}

func TestWhatAStandbyKeeps(t *testing.T) {
	full, late := step{queue: holding(1, 11)}, clock.Even(100).Add(day.Milliseconds())
	purged, lost := with(holding(11, 11), purgedAt(100)), with(holding(11, 11), promotedWithLoss)
	regained := with(with(holding(11, 11), promotedWithLoss), func(q *Queue) { q.Regained = true })
	deleted := admin.QueueFate{DeletedAt: 100}
	copiedAnew := func(q *Queue) { q.Blocks[0].File = "other" }
	for name, c := range map[string]struct {
		then []step
		want string
	}{
		"consumed":                   {[]step{{queue: holding(11, 20)}, {queue: holding(20, 20)}}, ""},
		"deleted by its application": {[]step{{}}, ""},
		"deleted empty":              {[]step{{fate: admin.QueueFate{DeletedAt: 100, Empty: true}}}, ""},

		"purged":                     {[]step{{queue: purged}, {queue: purged, now: late - 1}}, "0: 10 purged"},
		"purged a day ago":           {[]step{{queue: purged}, {queue: purged, now: late}}, ""},
		"purged but for those held":  {[]step{{queue: with(holding(8, 11), purgedAt(100))}}, "0: 7 purged"},
		"purged for good":            {[]step{{queue: purged}, {queue: purged, fate: admin.QueueFate{ErasedUntil: 100}}}, ""},
		"purged after an erasure":    {[]step{{queue: purged, fate: admin.QueueFate{ErasedUntil: 99}}}, "0: 10 purged"},
		"purged, and deleted empty":  {[]step{{fate: admin.QueueFate{DeletedAt: 101, Empty: true, PurgedAt: 100}}}, "0: 10 purged"},
		"purged, and then destroyed": {[]step{{queue: purged}, {fate: admin.QueueFate{Destroyed: true}}}, ""},
		"purged twice": {
			[]step{{queue: with(holding(11, 14), purgedAt(100))}, {queue: with(holding(14, 14), purgedAt(200))}}, "0: 10 purged, 1: 3 purged",
		},

		"deleted":                {[]step{{fate: deleted}, {now: late - 1}}, "0: 10 deleted"},
		"deleted a day ago":      {[]step{{fate: deleted}, {now: late}}, ""},
		"deleted for good":       {[]step{{fate: deleted}, {fate: admin.QueueFate{Destroyed: true}}}, ""},
		"undeleted":              {[]step{{fate: deleted}, {queue: holding(5, 11)}}, ""},
		"undeleted with loss":    {[]step{{fate: deleted}, {queue: lost, now: late}}, "0: 10 lost"},
		"declared again":         {[]step{{queue: with(holding(1, 11), func(q *Queue) { q.ID++ }), fate: deleted}}, "0: 10 deleted"},
		"lost, and then deleted": {[]step{{fate: admin.QueueFate{DeletedAt: 100, Empty: true, LossEpoch: 2}, now: late}}, "0: 10 lost"},

		"lost":                      {[]step{{queue: lost}, {queue: lost, now: 9 * late, fate: admin.QueueFate{ErasedUntil: late}}}, "0: 10 lost"},
		"lost with its node":        {[]step{{unread: true}, {fate: admin.QueueFate{Lost: true}}}, "0: 10 lost"},
		"damaged":                   {[]step{{queue: with(holding(3, 11), func(q *Queue) { q.Lost = 2 })}}, "0: 2 lost"},
		"set back":                  {[]step{{queue: with(holding(1, 5), copiedAnew)}}, "0: 10 lost"},
		"set back to a known state": {[]step{{queue: holding(1, 5)}}, "0: 6 lost"},
		"down for a while":          {[]step{{unread: true}, {queue: holding(5, 11)}}, ""},
		"returned":                  {[]step{{queue: lost, unread: true}, {queue: regained}}, ""},
		"given up":                  {[]step{{queue: lost, unread: true}, {queue: lost}}, "0: 10 lost"},
		"returned against all hope": {[]step{{queue: lost}, {queue: regained}}, ""},
		"lost, and then purged": {
			[]step{{queue: lost}, {queue: with(new(*regained), purgedAt(100))}}, "0: 10 lost",
		},
		"down after a partial cut": {[]step{{queue: holding(1, 15), unread: true}, {unread: true}}, "1: 14 unread"},
		"consumed in partial cuts": {[]step{{queue: holding(11, 15), unread: true}, {queue: holding(15, 15), unread: true}}, ""},
	} {
		if got := keptAfter(append([]step{full}, c.then...)); got != c.want {
			t.Errorf("%s: the standby keeps %q, want %q", name, got, c.want)
		}
	}
}

func TestConsumptionRaisesNoQuestionToThePrimary(t *testing.T) {
	backups := []*Backup{{ID: "2", Queues: []Queue{*holding(5, 20)}}, {ID: "1", Queues: []Queue{*holding(1, 11), {ID: 8}}}}
	if queues := queuesInDoubt(backups); len(queues) > 0 {
		t.Errorf("the follower asks about %v", queues[0])
	}
}

// nights makes a backup for each of the times of the last purge, a day apart, prunes to one after each, and returns the nights that remain.
func nights(t *testing.T, purges []clock.Even, fates ...admin.QueueFate) (remaining []int) {
	d := newDir(t)
	var ids []string
	for night, at := range purges {
		b := write(t, d)
		b.KeepDeleted, b.Clocks = day, &Clocks{Even: clock.Even(night) * clock.Even(day.Milliseconds())}
		b.Queues[0].ID, b.Queues[0].PurgedAt = 7, at
		must.Succeed(t, d.NoteFates(b, nil, func([]*Queue) []admin.QueueFate { return fates }))
		must.Succeed(t, d.Commit(b))
		_, err := d.Prune(1)
		must.Succeed(t, errors.Join(err, d.Close())) // Prune holds its lock until Close
		ids = append(ids, b.ID)
	}
	left, err := d.IDs()
	must.Succeed(t, err)
	for _, id := range left {
		remaining = append(remaining, slices.Index(ids, id))
	}
	return remaining
}

func TestPruneKeepsTheLastBackupBeforeAPurge(t *testing.T) {
	before := func(night int64) clock.Even { return clock.Even(night*day.Milliseconds() - 1000) }
	once := []clock.Even{0, 0, before(2), before(2), before(2)}
	if got := nights(t, once); !slices.Equal(got, []int{1, 4}) {
		t.Errorf("after one purge, the nights %v remain", got)
	}
	if got := nights(t, once, admin.QueueFate{ID: 7, ErasedUntil: before(2)}); !slices.Equal(got, []int{4}) {
		t.Errorf("after a purge for good, the nights %v remain", got)
	}
	if got := nights(t, []clock.Even{0, before(1), before(2), before(3), before(4)}); !slices.Equal(got, []int{3, 4}) {
		t.Errorf("with a purge every day, the nights %v remain", got)
	}
}

// A purge ends the wait for lost messages, so the queue then reports that none is missing.
func TestAPurgeDoesNotEndTheClaimToLostMessages(t *testing.T) {
	lost := with(holding(11, 11), promotedWithLoss)
	purged := with(new(*lost), func(q *Queue) { q.Regained, q.PurgedAt = true, 100 })
	newest := &Backup{Queues: []Queue{*purged}}
	h := newHistory(newest, 0, nil)
	var last []lastCopy
	for _, q := range []*Queue{purged, lost, holding(1, 11)} {
		last = h.add(&Backup{Queues: []Queue{*q}}, coverageByManifest(nil))
	}
	if len(last) != 1 || last[0].Cause != CauseLost {
		t.Errorf("the backup from before the loss has the last copies %+v", last)
	}
}

func TestBackupsRememberWhatTheClusterForgets(t *testing.T) {
	d := newDir(t)
	first := write(t, d)
	first.Queues[0].ID = 7
	must.Succeed(t, d.Commit(first))
	empty := admin.QueueFate{ID: 7, DeletedAt: 100, Empty: true}
	for _, answer := range [][]admin.QueueFate{{empty}, nil} {
		b := write(t, d)
		must.Succeed(t, d.NoteFates(b, nil, func([]*Queue) []admin.QueueFate { return answer }))
		must.Succeed(t, d.Commit(b))
		if !slices.Equal(b.Fates, []admin.QueueFate{empty}) {
			t.Fatalf("the backup has the fates %+v", b.Fates)
		}
	}
	p, err := d.Prune(1)
	must.Succeed(t, err)
	if p.Kept != 1 {
		t.Errorf("a queue that was deleted empty keeps a backup: %+v", p)
	}
}

func TestWhichPartsAreGivenUp(t *testing.T) {
	part := func(id, queue string, cause Cause, bytes int64) sizedPart {
		return sizedPart{&Backup{ID: id, Queues: []Queue{{Name: Name{"/", queue}, Kept: &Claim{Cause: cause}}}}, bytes}
	}
	wantGone := func(what string, gone []*Backup, want string) {
		t.Helper()
		var ids []string
		for _, b := range gone {
			ids = append(ids, b.ID)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("%s, the parts %q go, want %q", what, got, want)
		}
	}
	parts := []sizedPart{part("4", "q", CausePurged, 100), part("3", "q", CauseDeleted, 10), part("2", "q", CausePurged, 10), part("1", "q", CauseLost, 90)}
	for limit, want := range map[int64]string{210: "", 209: "2", 190: "2 3", 100: "2 3 4", 99: "4 2 3", 20: "4 1", 0: "2 3 4 1"} {
		wantGone(fmt.Sprint("with a limit of ", limit), surplusParts(parts, share{limit, limit}), want)
	}
	wantGone("with 440 bytes free", surplusParts(parts, defaultShare(440)), "")
	wantGone("with 400 bytes free", surplusParts(parts, defaultShare(400)), "2")
	wantGone("with 100 bytes free", surplusParts(parts, defaultShare(100)), "4 2 3")
	wantGone("with 99 bytes free", surplusParts(parts, defaultShare(99)), "4 1")
	wantGone("on a full disk", partsToMakeRoom(parts), "2 3 4")
	wantGone("on a full disk with little else", partsToMakeRoom(parts[2:]), "2")
	wantGone("on a full disk with nothing else", partsToMakeRoom(parts[3:]), "1")

	for i := range MaxKeptParts - len(parts) + 1 {
		parts = append(parts, part(fmt.Sprintf("5%03d", i), "busy", CausePurged, 1))
	}
	wantGone("with too many parts", surplusParts(parts, share{1000, 1000}), "5000")
}

func TestRoutineRemovalsDoNotDisplaceAMistake(t *testing.T) {
	removal := func(name string, claim Claim) Queue { return Queue{Name: Name{"/", name}, Kept: &claim} }
	purged, deleted := Claim{Cause: CausePurged}, Claim{Cause: CauseDeleted}
	for name, c := range map[string]struct {
		routine func(round int) Queue
		mistake Queue
	}{
		"purges":    {func(int) Queue { return removal("busy", purged) }, removal("orders", purged)},
		"deletions": {func(round int) Queue { return removal(fmt.Sprint("job-", round), deleted) }, removal("orders", purged)},
	} {
		var parts []sizedPart
		for round := range MaxKeptParts + 1 {
			parts = append(parts, sizedPart{&Backup{ID: fmt.Sprintf("%03d", round), Queues: []Queue{c.routine(round)}}, 1})
		}
		parts[0].Queues = append(parts[0].Queues, c.mistake)
		if gone := surplusParts(parts, share{1000, 1000}); len(gone) != 1 || gone[0].ID != "001" {
			t.Errorf("with routine %s, %d parts go, the first of which is %s", name, len(gone), gone[0].ID)
		}
	}
}

// BenchmarkRetentionOfARound measures what the rule adds to each round of a follower whose 10,000 queues are only consumed.
func BenchmarkRetentionOfARound(b *testing.B) {
	backups := []*Backup{{ID: "2"}, {ID: "1"}}
	for id := range uint64(10_000) {
		for i, cut := range backups {
			cut.Queues = append(cut.Queues, *with(holding(uint64(10-5*i), 20), func(q *Queue) { q.ID = id }))
		}
	}
	for b.Loop() {
		if len(queuesInDoubt(backups)) > 0 {
			b.Fatal("the rule finds a last copy")
		}
	}
}
