package shelves

import (
	"cmp"
	"context"
	"math"
	"slices"

	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/metadata/state"
)

// This file merges the nodes' lists into a page, and has each message of the page read on one node.

// The nodes list between smallestPage and largestPage messages for a step. The size follows that of the previous page, because a page of
// large messages ends early.
const (
	smallestPage = 64
	largestPage  = 8192
)

// Page is a run of removed messages of one queue and epoch.
type Page struct {
	search *Search
	queue  selection.BatchQueue
	filter removed.Filter
	epoch  uint64
	seqs   []uint64 // ascending
	// lists has the positions that each node has of the epoch, in the order in which the nodes are asked to read.
	lists []answer[listAnswer]
	// last is the last position that the page covers. isFinal says that the queue has no removed messages behind it.
	last    uint64
	isFinal bool
}

// merge fills the page from the nodes' lists, as far as all lists reach. It takes only the wanted positions, and ends behind the message
// with which they reach mostBytes.
func (p *Page) merge(answers []answer[listAnswer], wanted func(epoch, seq uint64) bool, mostBytes uint64) {
	answers = slices.DeleteFunc(answers, func(a answer[listAnswer]) bool { return len(a.body.Seqs) == 0 })
	p.epoch, p.last, p.isFinal = math.MaxUint64, math.MaxUint64, true
	for _, a := range answers {
		p.epoch = min(p.epoch, a.body.Epoch)
	}
	type message struct{ seq, size uint64 }
	var all []message
	for _, a := range answers {
		p.isFinal = p.isFinal && !a.body.More && a.body.Epoch == p.epoch
		if a.body.Epoch != p.epoch {
			continue
		}
		p.lists = append(p.lists, a)
		if a.body.Cut {
			p.last = min(p.last, a.body.Seqs[len(a.body.Seqs)-1])
		}
		if len(p.lists) > 1 && slices.Equal(a.body.Seqs, p.lists[0].body.Seqs) { // the usual case
			continue
		}
		for i, seq := range a.body.Seqs {
			all = append(all, message{seq, a.body.Sizes[i]})
		}
	}
	slices.SortFunc(all, func(a, b message) int { return cmp.Compare(a.seq, b.seq) })
	var bytes uint64
	for _, m := range slices.CompactFunc(all, func(a, b message) bool { return a.seq == b.seq }) {
		if m.seq > p.last {
			break
		}
		if len(p.seqs) == largestPage || bytes >= mostBytes {
			p.last, p.isFinal = m.seq-1, false
			break
		}
		if wanted(p.epoch, m.seq) {
			p.seqs, bytes = append(p.seqs, m.seq), bytes+m.size+selection.ContentOverhead
		}
	}
}

// nextPage lists the messages of a queue behind the search's cursor, and moves the cursor behind them.
func (s *Search) nextPage(ctx context.Context, of selection.BatchQueue, byBytes bool) (*Page, error) {
	p := &Page{search: s, queue: of, filter: removed.Filter{Queue: backingqueue.ID(of.ID), Causes: s.request.Removed.Causes, When: s.when}}
	r := listRequest{Filter: p.filter, Limit: cmp.Or(s.at.PageSize, largestPage/8)}
	if s.at.After.Queue == of.ID {
		r.After = removed.Position{Epoch: s.at.After.Epoch, Seq: s.at.After.Seq}
	}
	wanted, mostBytes := func(_, _ uint64) bool { return true }, uint64(math.MaxUint64)
	if byBytes {
		mostBytes = selection.StepBytes
	}
	if len(s.request.Select.IDs) > 0 {
		named := s.namedBehind(of.ID, r.After)
		if len(named) == 0 {
			s.at.After = selection.ID{Queue: of.ID + 1}
			return p, nil
		}
		r.After = removed.Position{Epoch: named[0].Epoch, Seq: named[0].Seq - 1}
		wanted = func(epoch, seq uint64) bool {
			_, found := slices.BinarySearchFunc(named, removed.Position{Epoch: epoch, Seq: seq}, removed.Position.Compare)
			return found
		}
	}
	answers, err := askAll[listAnswer](ctx, s.panel, callList, r)
	if err != nil {
		return nil, err
	}
	p.merge(answers, wanted, mostBytes)
	s.at.After, s.at.PageSize = selection.ID{Queue: of.ID, Epoch: p.epoch, Seq: p.last}, min(max(2*len(p.seqs), smallestPage), largestPage)
	if p.isFinal {
		s.at.After = selection.ID{Queue: of.ID + 1}
	}
	return p, nil
}

// namedBehind returns the positions behind after that the selection's IDs name in a queue, ascending.
func (s *Search) namedBehind(queue uint64, after removed.Position) (named []removed.Position) {
	for _, id := range s.request.Select.IDs {
		if at := (removed.Position{Epoch: id.Epoch, Seq: id.Seq}); id.Queue == queue+s.tag && id.Seq > 0 && at.Compare(after) > 0 {
			named = append(named, at)
		}
	}
	slices.SortFunc(named, removed.Position.Compare)
	return named
}

// searchPage carries out the search on the next page of a queue.
func (s *Search) searchPage(
	ctx context.Context, of selection.BatchQueue, limit int, caveats *selection.Caveats,
) (found selection.StepResult, p *Page, err error) {
	step := selection.Step{Select: s.request.Select, Detail: s.request.Detail, By: s.request.By, Truncate: s.request.Truncate}
	step.Select.IDs, step.Select.After, step.Select.Before, step.Select.Limit = nil, 0, 0, limit
	q, err := s.open(ctx, of)
	if err != nil && q == nil && s.request.Queue == "" { // the queue was deleted during the search, and so is not the user's any more
		s.at.After = selection.ID{Queue: of.ID + 1}
		return found, nil, nil
	} else if err != nil {
		return found, nil, err
	}
	if p, err = s.nextPage(ctx, of, s.forReplay || step.ReadsContent()); err != nil || len(p.seqs) == 0 {
		return found, nil, err
	}
	if err := p.leaveOutHeld(ctx, q, caveats); err != nil {
		return found, nil, err
	}
	r, err := p.examine(ctx, step)
	if err == nil && step.Detail == selection.Contents {
		err = p.noteReplayed(ctx, r.Hits)
	}
	if err == nil { // check again, because the answers may have taken long
		_, err = s.open(ctx, of)
	}
	if r.stoppedAt != 0 {
		s.at.After = selection.ID{Queue: of.ID, Epoch: p.epoch, Seq: r.stoppedAt}
	}
	caveats.Unreadable += len(r.unreadable)
	return r.StepResult, p, err
}

// leaveOutHeld takes the messages out of the page that are in their queue all the same. A search does without that if the queue is down,
// and a replay waits for the queue. q is nil if the queue was deleted.
func (p *Page) leaveOutHeld(ctx context.Context, q *state.Queue, caveats *selection.Caveats) (err error) {
	s := p.search
	if q != nil && (q.Status != state.QueueDown || s.forReplay) {
		var held []uint64
		if held, err = s.guard.StillHeld(ctx, q, p.epoch, p.seqs); err == nil {
			p.seqs = slices.DeleteFunc(p.seqs, func(seq uint64) bool { return has(held, seq) })
			return nil
		}
		q = s.record(q.ID) // the queue may have been deleted or gone down meanwhile
	}
	switch {
	case q == nil:
		return nil
	case q.Status == state.QueueDown && !s.forReplay:
		caveats.AddNote("A queue that is down may still hold some of these messages, if a crash has undone their removal.")
		return nil
	}
	return err
}

// reading is the result of a step on some messages of a page.
type reading struct {
	selection.StepResult
	// unreadable lists the messages that are damaged on each node that has them.
	unreadable []uint64
	// stoppedAt is the position of the last hit, if the step has reached its limit.
	stoppedAt uint64
}

// examine carries out a step on the whole page. The nodes' tallies cannot be cut to a limit, so such a count finds its messages first.
func (p *Page) examine(ctx context.Context, step selection.Step) (reading, error) {
	if step.Detail != selection.Counts || step.Select.Limit == 0 {
		return p.read(ctx, p.seqs, step)
	}
	first, err := p.read(ctx, p.seqs, selection.Step{Select: step.Select, Detail: selection.Positions})
	if err != nil {
		return first, err
	}
	counted, err := p.read(ctx, seqsOf(first.Hits), selection.Step{By: step.By})
	first.Hits, first.Tally, first.unreadable = nil, counted.Tally, append(first.unreadable, counted.unreadable...)
	return first, err
}

func seqsOf(hits []selection.Hit) []uint64 {
	seqs := make([]uint64, len(hits))
	for i := range hits {
		seqs[i] = hits[i].Seq
	}
	return seqs
}

// read carries out a step on some messages of the page. The first node that has listed a message examines it, and the next one steps in
// if that fails. The hits are in the order of their positions.
func (p *Page) read(ctx context.Context, seqs []uint64, step selection.Step) (r reading, _ error) {
	s, open, damaged := p.search, slices.Clone(seqs), map[uint64]bool{}
	step.Horizon.Time = s.at.Began
	for _, from := range p.lists {
		mine := slices.DeleteFunc(slices.Clone(open), func(seq uint64) bool { return !has(from.body.Seqs, seq) })
		for len(mine) > 0 && slices.Contains(s.nodes, from.node) {
			first, _ := slices.BinarySearch(from.body.Seqs, mine[0])
			last, _ := slices.BinarySearch(from.body.Seqs, mine[len(mine)-1])
			request := scanRequest{Filter: p.filter, Name: p.queue.Name, Epoch: p.epoch, Seqs: mine, Span: last - first + 1, Step: step}
			a, err := ask[scanAnswer](ctx, s.panel, from.node, callScan, request)
			if ctx.Err() != nil {
				return r, ctx.Err()
			} else if err != nil {
				s.leaveOut(from.node, err)
				break
			}
			r.add(&a.Found, step.Select.Limit)
			for _, seq := range a.Damaged {
				damaged[seq] = true
			}
			isSurplus := func(seq uint64) bool { return r.stoppedAt != 0 && seq > r.stoppedAt }
			open = slices.DeleteFunc(open, func(seq uint64) bool {
				return isSurplus(seq) || seq <= a.Reached && has(mine, seq) && !has(a.Gone, seq) && !has(a.Damaged, seq)
			})
			mine = slices.DeleteFunc(mine, func(seq uint64) bool { return isSurplus(seq) || seq <= a.Reached })
		}
	}
	// The other open messages have expired or been forgotten, or the coverage of the nodes will show that they are missing.
	r.unreadable = slices.DeleteFunc(open, func(seq uint64) bool { return !damaged[seq] })
	return r, nil
}

// add adds what one node has found, and keeps the first hits up to a limit, unless that is 0.
func (r *reading) add(more *selection.StepResult, limit int) {
	r.Examined, r.MoreAsText, r.Hits = r.Examined+more.Examined, r.MoreAsText+more.MoreAsText, append(r.Hits, more.Hits...)
	r.Tally.Merge(&more.Tally)
	slices.SortFunc(r.Hits, func(a, b selection.Hit) int { return cmp.Compare(a.Seq, b.Seq) })
	if limit > 0 && len(r.Hits) >= limit {
		r.Hits, r.stoppedAt = r.Hits[:limit], r.Hits[limit-1].Seq
	}
}

func (p *Page) noteReplayed(ctx context.Context, hits []selection.Hit) error {
	replayed, err := p.Replayed(ctx, hits)
	for i := range hits {
		hits[i].Content.Replayed = replayed[hits[i].Seq]
	}
	return err
}
