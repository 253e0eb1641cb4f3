package mirror

import (
	"errors"
	"testing"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// runsOf makes ranges of pairs of a first and a last position.
func runsOf(bounds ...uint64) (rs []backingqueue.Range) {
	for i := 0; i < len(bounds); i += 2 {
		rs = append(rs, backingqueue.Range{First: bounds[i], Last: bounds[i+1]})
	}
	return rs
}

func blankMeta() meta {
	return meta{losses: map[uint64]uint64{}, refused: map[uint64][]backingqueue.Range{}}
}

func TestAccountTakesOnlyTheFieldsThatItNeeds(t *testing.T) {
	for _, c := range []struct {
		account lostMessages
		fields  int
	}{
		{lostMessages{}, 0},
		{lostMessages{shortfall: shortfall{more: true}}, 2},
		{lostMessages{shortfall: shortfall{messages: 3}, found: 1}, 4},
		{lostMessages{shortfall: shortfall{messages: 3}, wanted: newPositionSet(runsOf(1, 3))}, 4},
	} {
		wantEqual(t, "fields", c.account.fields(), c.fields)
		r := fastmsgpack.NewReader(c.account.append(nil, c.fields))
		got, known := readLost(&r, c.fields)
		if known != c.fields || got.shortfall != c.account.shortfall || got.found != c.account.found || got.wanted.count != c.account.wanted.count {
			t.Errorf("%+v is read as %+v, of %d fields", c.account, got, known)
		}
	}
}

func TestAccountKnowsItsWantedPositions(t *testing.T) {
	l := lostMessages{wanted: newPositionSet(runsOf(3, 5, 8, 8))}
	wantEqual(t, "positions from 1 to 4 that are not lost yet", l.countNotYetLost(runsOf(1, 4)), 2)
	wantEqual(t, "an empty span is wanted", l.wantsBetween(4, 4), false)
	wantEqual(t, "another position is regained", l.regain(runsOf(6, 7)), false)
	wantEqual(t, "inexact if all runs fit", l.withMergedRuns(2).more, false)
	wantEqual(t, "inexact if runs are merged", l.withMergedRuns(1).more, true)
}

func TestOriginWithTheMostRefusalsGivesUpItsOldest(t *testing.T) {
	m, limits := blankMeta(), &Limits{RefusedRanges: 4}
	for _, refusal := range [][2]uint64{{1, 1}, {2, 1}, {2, 2}, {2, 4}, {3, 1}} {
		m.refuse(refusal[0], refusal[1], limits)
	}
	wantEqual(t, "refusals at the limit", m.refused[2], runsOf(1, 2, 4, 4))
	m.refuse(3, 3, limits) // of two origins with as many runs, the older one gives way
	wantEqual(t, "losses", m.losses, map[uint64]uint64{2: 2})
	m.refuse(4, 1, limits)
	m.refuse(5, 1, limits)
	wantEqual(t, "losses", m.losses, map[uint64]uint64{1: 1, 2: 2, 3: 1})
	wantEqual(t, "refusals", m.refused, map[uint64][]backingqueue.Range{2: runsOf(4, 4), 3: runsOf(3, 3), 4: runsOf(1, 1), 5: runsOf(1, 1)})
}

func TestLossesAndRefusalsEndWhenTheyCannotBeRepeated(t *testing.T) {
	for number, stale := range map[uint64]bool{4: false, 5: true} {
		for _, m := range []meta{{losses: map[uint64]uint64{1: 5}}, {refused: map[uint64][]backingqueue.Range{1: runsOf(3, 5)}}} {
			r := &Replica{meta: m}
			wantEqual(t, "stale", r.hasStaleLossOrRefusal(1, number), stale)
			r.meta.settle(1, number)
			wantEqual(t, "forgotten", len(r.meta.losses)+len(r.meta.refused) == 0, stale)
		}
	}
}

func TestEpochBeginsAtItsFirstPosition(t *testing.T) {
	m := meta{epochs: []epochStart{{2, 3}, {4, 6}}}
	for seq, want := range map[uint64]uint64{2: 0, 3: 2, 5: 2, 6: 4, 7: 4} {
		wantEqual(t, "epoch", m.epochOf(seq), want)
	}
}

func TestMetaOfEachVersionIsRead(t *testing.T) {
	m := blankMeta()
	m.unreconciled, m.lacks, m.lost = true, shortfall{messages: 7}, lostMessages{shortfall: shortfall{messages: 3}, found: 2}
	// cutTo returns the first fields of the meta.
	cutTo := func(fields int) []byte {
		b := m.encode(&defaultLimits)
		r := fastmsgpack.NewReader(b)
		r.Array()
		from := r.Offset()
		r.SkipN(fields)
		return append(fastmsgpack.AppendArray(nil, fields), b[from:r.Offset()]...)
	}
	for _, c := range []struct {
		fields      int
		lacks       shortfall
		lost, found uint64
	}{{9, shortfall{more: true}, 0, 0}, {13, m.lacks, 3, 0}, {metaFields, m.lacks, 3, 2}} {
		got, err := decodeMeta(cutTo(c.fields))
		if err != nil || got.lacks != c.lacks || got.lost.messages != c.lost || got.lost.found != c.found {
			t.Errorf("%d fields are read as %+v, %v", c.fields, got, err)
		}
	}
	if _, err := decodeMeta(cutTo(8)); !errors.Is(err, ErrDefect) {
		t.Errorf("8 fields give %v", err)
	}
}

func TestListOfLackingPositionsIsStoredOnlyByAnUnreconciledCopy(t *testing.T) {
	for _, unreconciled := range []bool{false, true} {
		g := newRig(t, mB, nil)
		g.rep.meta.unreconciled = unreconciled
		g.must(g.rep.saveMeta())
		stored, err := decodeMeta(g.rep.q.Meta())
		g.must(err)
		wantEqual(t, "a list is stored", stored.lacking != nil, unreconciled)
	}
}

func TestOlderOriginsAreAssumedToHaveLossesIfTheStoredListIsFull(t *testing.T) {
	for limit, want := range map[int]map[uint64]uint64{1: {1: 9, 3: 4}, 2: {3: 4}} {
		r := &Replica{limits: &Limits{LossOrigins: limit}, meta: meta{losses: map[uint64]uint64{3: 4}}}
		r.origin.load([]backingqueue.Origin{{Ref: 1, Number: 9}, {Ref: 2}, {Ref: 3, Number: 9}, {Ref: 4, Number: 9}})
		r.assumeUnstoredLosses()
		wantEqual(t, "losses", r.meta.losses, want)
	}
}

func TestOnlyOriginsWithLossesOrRefusalsTakeRoomInTheMeta(t *testing.T) {
	g := newRig(t, mB, nil)
	g.must(g.rep.replaceOrigins([]originLine{
		{origin: backingqueue.Origin{Ref: 1}}, {origin: backingqueue.Origin{Ref: 2, Number: 5}, loss: 3, refused: runsOf(4, 4)},
	}))
	wantEqual(t, "losses", g.rep.meta.losses, map[uint64]uint64{2: 3})
	wantEqual(t, "refusals", g.rep.meta.refused, map[uint64][]backingqueue.Range{2: runsOf(4, 4)})
	g.rep.markLoss()
	wantEqual(t, "losses", g.rep.meta.losses, map[uint64]uint64{2: 5})
}

func TestOriginThatAttachesAgainUnchangedCostsNoWriteAndNoBroadcast(t *testing.T) {
	g := alone(t, 2).a
	written, sent := g.rep.q.Last(), len(g.sent)
	g.attach(3)
	g.must(g.rep.open(1, 2, chX))
	wantEqual(t, "the store's last change", g.rep.q.Last(), written)
	wantEqual(t, "broadcasts", len(g.sent), sent)
	table := g.rep.Backing().(queue.OriginTable)
	id, _ := table.OriginOf(1)
	_, known := table.OriginOf(2)
	wantEqual(t, "origin 1", id, chX)
	wantEqual(t, "origin 2 is known", known, false)
}

func TestWhichOpenedOriginsMustBeDurable(t *testing.T) {
	letter, restore := backingqueue.OriginID{Incarnation: 1}, backingqueue.OriginID{Channel: 1}
	for _, c := range []struct {
		id     backingqueue.OriginID
		number uint64
		want   durabilityNeed
	}{{chX, 1, needNothing}, {letter, 0, needNothing}, {letter, 1, needSoon}, {restore, 0, needSoon}} {
		wantEqual(t, "need", openedNeed(c.id, c.number), c.want)
	}
	for reason, want := range map[queue.Reason]durabilityNeed{queue.ReasonAcked: needSoon, queue.ReasonPurged: needNow, queue.ReasonTaken: needNow} {
		wantEqual(t, "need of a removal", new(Assignment).removalNeed(reason), want)
		wantEqual(t, "need of a removal with ordered groups", (&Assignment{OrdersGroups: true}).removalNeed(reason), needNow)
	}
}

func TestExactListOfLostPositionsIsWrittenOnlyWhenItChanges(t *testing.T) {
	g := newRig(t, mB, nil, limitedTo(Limits{WantedRanges: 2}))
	save := func(wanted ...uint64) (writes backingqueue.LSN) {
		before := g.rep.q.Last()
		g.rep.meta.lost.wanted = newPositionSet(runsOf(wanted...))
		g.must(g.rep.saveMeta())
		return g.rep.q.Last() - before
	}
	wantEqual(t, "writes for a list that fits into the meta", save(1, 1, 3, 3), 1)
	wantEqual(t, "writes for a longer list", save(1, 1, 3, 3, 5, 5), 3)
	wantEqual(t, "writes for the same list", save(1, 1, 3, 3, 5, 5), 1)
	wantEqual(t, "writes for another list", save(1, 1, 3, 3, 7, 7), 4)
	wantEqual(t, "the list after a restart", g.reopen(mB).rep.meta.lost.wanted.ranges(), runsOf(1, 1, 3, 3, 7, 7))
}
