package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/snapshot"
)

const (
	// queuesAtOnce is how many queues are asked, or given a single block, at a time. They share their nodes' syncs.
	queuesAtOnce = 16
	// longQueuesAtOnce is how many longer queues are filled at a time. Each keeps messages on their way to the disks, and other queues'
	// confirms wait behind that.
	longQueuesAtOnce = 2
)

var (
	errNoQueue   = admin.Errorf(admin.CodeRefused, "the cluster has no durable queue of this name")
	errReplaced  = admin.Errorf(admin.CodeRefused, "the queue was deleted and declared again")
	errForgotten = admin.Errorf(admin.CodeRefused, "the queue has lost its progress: another restore has replaced its messages, or it lost all copies")
	errDown      = errors.New("the queue is down")
)

// destination is a queue while it is restored.
type destination struct {
	archive.Name
	source *archive.Queue

	id        uint64 // in the cluster; 0 until it is found
	lossEpoch uint64
	occupied  uint64 // messages of others that it had
	number    uint64 // of the last message that it has taken
	waiting   string
	failed    bool
}

// list brings the records of the queues up to date.
func (r *restoration) list(ctx context.Context) error {
	all, err := r.cluster.queues(ctx)
	records := make(map[archive.Name]admin.BackupQueue, len(all))
	for _, q := range all {
		records[archive.Name{VHost: q.VHost, Name: q.Name}] = q
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.records, r.listed = records, time.Now()
	}
	return err
}

// relist is list for many queues that fail at once: one of them lists.
func (r *restoration) relist(ctx context.Context) {
	if !r.listing.TryLock() {
		return
	}
	defer r.listing.Unlock()
	r.mu.Lock()
	stale := time.Since(r.listed) >= retryPause
	r.mu.Unlock()
	if stale {
		_ = r.list(ctx) // the queue's own error says more
	}
}

// ask sends one request to the queue's master, in as many pieces as its data need.
func (r *restoration) ask(ctx context.Context, q *destination, request snapshot.RestoreRequest) (p snapshot.Progress, err error) {
	r.mu.Lock()
	record, exists := r.records[q.Name]
	r.mu.Unlock()
	switch {
	case !exists:
		return p, errNoQueue
	case record.Down:
		return p, errDown
	case q.id == 0:
		q.id, q.lossEpoch = record.ID, record.LossEpoch
	case q.id != record.ID:
		return p, errReplaced
	}
	request.Address, request.Queue, request.Source = snapshot.Address{Node: record.Master.Node, Session: r.run}, q.id, q.source.ID
	data := request.Data
	for request.Size = len(data); ; {
		request.Data = data[request.Offset:min(len(data), request.Offset+snapshot.PieceBytes)]
		err = r.cluster.at(ctx, request.Node, func(ctx context.Context, n admin.Node) (err error) {
			p, err = admin.BackupRestore.Ask(ctx, n, request)
			return err
		})
		if request.Offset += len(request.Data); err != nil || request.Offset == len(data) {
			return p, err
		}
	}
}

// step is ask over failovers, and for as long as the queue says that it waits.
func (r *restoration) step(ctx context.Context, q *destination, request snapshot.RestoreRequest) (p snapshot.Progress, _ error) {
	for {
		err := retry(ctx, func() (err error) {
			if p, err = r.ask(ctx, q, request); err != nil && ctx.Err() == nil {
				r.relist(ctx)
			}
			return err
		})
		if err != nil || p.Waiting == "" {
			return p, err
		}
		if p.Waiting != q.waiting && r.Waiting != nil {
			r.Waiting(q.Name, p.Waiting)
		}
		q.waiting = p.Waiting
		if err := pause(ctx, retryPause); err != nil {
			return p, err
		}
	}
}

// note records that a queue has failed, so that the others go on. It returns an error only if the whole restore is to end.
func (r *restoration) note(ctx context.Context, q *destination, err error) error {
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	q.failed = true
	r.out.Failures = append(r.out.Failures, fmt.Sprintf("%s: %v", q.Name, err))
	return nil
}

func (r *restoration) done(q *destination, messages uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out.Queues = append(r.out.Queues, RestoredQueue{q.Name, messages})
}

// fill gives the queues their messages. It claims all of them first, since what expires in one becomes dead letters in another, and
// for the same reason it fills those last that pass messages on.
func (r *restoration) fill(ctx context.Context) error {
	if err := r.list(ctx); err != nil {
		return err
	}
	total := uint64(0)
	for _, q := range r.queues {
		total += q.source.Messages()
	}
	r.meter.expect(total)
	if err := each(ctx, queuesAtOnce, r.queues, r.claim); err != nil {
		return err
	}
	for _, group := range []struct {
		moves, long bool
		atOnce      int
	}{{false, false, queuesAtOnce}, {false, true, longQueuesAtOnce}, {true, false, queuesAtOnce}, {true, true, longQueuesAtOnce}} {
		queues := slices.DeleteFunc(slices.Clone(r.queues), func(q *destination) bool {
			blocks := q.source.Blocks
			return q.failed || q.source.Moves != group.moves || (len(blocks) > 1 || blocks[0].Size > snapshot.BlockBytes) != group.long
		})
		err := each(ctx, group.atOnce, queues, func(ctx context.Context, q *destination) error { return r.note(ctx, q, r.fillQueue(ctx, q)) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *restoration) claim(ctx context.Context, q *destination) error {
	step := snapshot.StepBegin
	switch r.IfNotEmpty {
	case Append:
		step = snapshot.StepAppend
	case Replace:
		step = snapshot.StepReplace
	}
	p, err := r.step(ctx, q, snapshot.RestoreRequest{Step: step})
	if q.number = p.Number; err == nil && !p.Begun {
		err = fmt.Errorf("it has got %d messages since the restore began; say what to do with --if-not-empty", p.Messages)
	}
	return r.note(ctx, q, err)
}

// fillQueue returns when all copies have the queue's messages on disk. After a failover the new master may lack the last of them.
func (r *restoration) fillQueue(ctx context.Context, q *destination) error {
	f := filling{restoration: r, q: q, damaged: map[int]error{}}
	for {
		last, err := f.writeBlocks(ctx)
		if err != nil {
			return err
		}
		p, err := r.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepSettle})
		if err == nil && !p.Begun {
			err = errForgotten
		}
		if err != nil {
			return err
		}
		if q.number = p.Number; q.number >= last {
			f.report()
			return nil
		}
	}
}

// filling is the state of fillQueue.
type filling struct {
	*restoration
	q       *destination
	checked int           // blocks that were read
	damaged map[int]error // by block
	buffer  []byte
}

// writeBlocks sends what the queue lacks, and returns the number that the queue is to reach. Blocks that an earlier call has restored
// are read as well, so that the last call names all damage.
func (f *filling) writeBlocks(ctx context.Context) (last uint64, _ error) {
	next := uint64(1)
	for i, b := range f.q.source.Blocks {
		first, count := next, b.Positions.Count()
		next += count
		wanted := f.q.number < next-1 && f.q.number >= last
		if f.damaged[i] == nil && (wanted || i >= f.checked) {
			data, err := f.dir.Read(b, f.buffer)
			if err != nil {
				f.damaged[i] = err
			} else if f.buffer = data; wanted {
				if err := f.write(ctx, b, last, first); err != nil {
					return 0, err
				}
			}
		}
		if f.damaged[i] == nil {
			last = next - 1
		}
		if i >= f.checked {
			f.checked = i + 1
			f.meter.advance(count)
		}
		if f.q.number < last { // the queue has fallen back: settling finds out how far
			return f.q.source.Messages(), nil
		}
	}
	return last, nil
}

func (f *filling) write(ctx context.Context, b archive.Block, after, first uint64) error {
	p, err := f.step(ctx, f.q, snapshot.RestoreRequest{
		Step: snapshot.StepWrite, After: after, First: first, Positions: b.Positions, Redelivered: b.Redelivered, Counts: b.Counts, Data: f.buffer,
	})
	if err == nil && !p.Begun {
		err = errForgotten
	}
	if err != nil {
		return err
	}
	f.q.number = p.Number
	return f.meter.throttle(ctx, b.Size)
}

func (f *filling) report() {
	lost, files := map[string]uint64{}, []string{}
	causes := map[string]error{}
	restored := f.q.source.Messages()
	for i, b := range f.q.source.Blocks {
		if f.damaged[i] == nil {
			continue
		}
		if causes[b.File] == nil {
			causes[b.File], files = f.damaged[i], append(files, b.File)
		}
		lost[b.File], restored = lost[b.File]+b.Positions.Count(), restored-b.Positions.Count()
	}
	f.done(f.q, restored)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, file := range files {
		f.out.Losses = append(f.out.Losses, fmt.Sprintf("%d messages of %s are not restored: %v", lost[file], f.q.source.Name, causes[file]))
	}
}
