package recorder

import (
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/admin/series"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/ages"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// A cluster with many queues samples its idle queues less often. For every queuesPerRound queues, one more round is skipped between two
// samples, up to maxSkippedRounds.
const (
	queuesPerRound   = 4000
	maxSkippedRounds = 23
)

// addSample records one sample of an object for the console's charts.
type addSample func(kind, vhost, name string, figures []int64)

// backlog sums up the messages in some queues. unknown counts the queues that could not be measured.
type backlog struct{ ready, unacknowledged, unknown, delayed int64 }

func (b backlog) sample(m info.Messages) []int64 {
	return sampleOf([]int64{b.ready, b.unacknowledged, b.unknown}, m, b.delayed)
}

// backlogs holds a backlog for each virtual host.
type backlogs map[string]backlog

func (all backlogs) add(vhost string, more backlog) {
	b := all[vhost]
	all[vhost] = backlog{b.ready + more.ready, b.unacknowledged + more.unacknowledged, b.unknown + more.unknown, b.delayed + more.delayed}
}

// queueSampler remembers which queues have to be sampled in the next round. A full round samples all queues, and the rounds in between
// sample only the active ones.
type queueSampler struct {
	next    int64          // time of the next full round
	serving []string       // the nodes that served at the last full round
	active  []*state.Queue // the queues that had traffic or did not answer then
	idle    backlogs       // the backlogs of the other queues then
}

// recordQueues samples the queues whose masters are on this node, and returns their backlog by virtual host. all is false if idle queues
// were skipped.
func (r *Recorder) recordQueues(
	now int64, serving []string, p *queueSampler, add addSample,
) (lengths backlogs, all bool) {
	if len(serving) == 0 {
		*p = queueSampler{}
		return backlogs{}, true
	}
	here := p.active
	all = now >= p.next || !slices.Equal(serving, p.serving)
	if all {
		*p = queueSampler{serving: serving, idle: backlogs{}}
		here = r.mastersHere(now, p)
	}
	lengths = maps.Clone(p.idle)
	measured := map[*state.Queue]bool{}
	_, _ = r.n.Masters.Figures(r.ctx, here, func(q *state.Queue, f info.Figures) error {
		// A queue that does not answer gets no sample.
		if !f.Known {
			return nil
		}
		measured[q] = true
		held := backlog{ready: int64(f.MessagesReady), unacknowledged: int64(f.MessagesUnacknowledged), delayed: int64(f.MessagesDelayed)}
		add(admin.SeriesQueue, q.Vhost, q.Name, queueSample(&f))
		lengths.add(q.Vhost, held)
		switch {
		case !all:
		case slices.ContainsFunc(f.MessageStats.Rates, func(rate float64) bool { return rate > 0 }):
			p.active = append(p.active, q)
		default:
			p.idle.add(q.Vhost, held)
		}
		return nil
	})
	for _, q := range here {
		if measured[q] || !r.exists(keyOf(q)) {
			continue
		}
		r.recordUnmeasured(now, q, lengths)
		if all {
			p.active = append(p.active, q)
		}
	}
	return lengths, all
}

// arrivalColumn is the column of a queue's sample that holds the arrival time of its oldest message, in seconds. It follows the two lengths
// and the message counters. Unlike the age, the arrival time does not change while the queue is idle.
const arrivalColumn = 2 + int(info.NumOperations)

func queueSample(f *info.Figures) []int64 {
	levels := []int64{int64(f.MessagesReady), int64(f.MessagesUnacknowledged)}
	return sampleOf(levels, f.MessageStats, int64(f.OldestArrival)/1000, int64(f.MessagesDelayed))
}

// addAges turns the arrivals in a queue's samples into ages.
func addAges(s *admin.FigureSeries, calendar clock.Calendar) {
	for i, sample := range s.Samples {
		figures := make([]int64, max(arrivalColumn+1, len(sample.Figures)))
		copy(figures, sample.Figures)
		if arrival := figures[arrivalColumn]; arrival != 0 {
			figures[arrivalColumn] = ages.Seconds(clock.Even(1000*arrival), calendar.Even(clock.Real(sample.Time)))
		} else if figures[0]+figures[1] > 0 { // the sample was stored without an arrival
			figures[arrivalColumn] = -1
		}
		s.Samples[i].Figures = figures
	}
}

func keyOf(q *state.Queue) series.Key {
	return series.Key{Kind: admin.SeriesQueue, VHost: q.Vhost, Name: q.Name}
}

// recordUnmeasured records that a queue could not be measured in this round.
func (r *Recorder) recordUnmeasured(now int64, q *state.Queue, in backlogs) {
	r.past.Series.MarkUnmeasured(now, keyOf(q))
	in.add(q.Vhost, backlog{unknown: 1})
}

// mastersHere returns the queues whose masters are on this node, and schedules the next full round. The first serving node also records the
// queues that are down, so that each is counted once.
func (r *Recorder) mastersHere(now int64, p *queueSampler) (here []*state.Queue) {
	var queues []*state.Queue
	r.n.View(func(s *state.State) { queues = s.Queues() })
	for _, q := range queues {
		switch running := q.Status == state.QueueRunning && slices.Contains(p.serving, q.Master); {
		case running && q.Master == r.cfg.Node:
			here = append(here, q)
		case !running && p.serving[0] == r.cfg.Node:
			r.recordUnmeasured(now, q, p.idle)
		}
	}
	// All nodes make their full rounds at the same times, so that a queue which has moved is counted once.
	period := series.Tiers()[0].Step.Milliseconds() * int64(1+min(len(queues)/queuesPerRound, maxSkippedRounds))
	p.next = now - now%period + period
	return here
}
