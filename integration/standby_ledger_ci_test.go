//go:build ci

package integration

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/retry"
)

// jobLedger follows numbered jobs, which a worker passes from the queue todo to the queue doing, where another finishes them.
type jobLedger struct {
	mu   sync.Mutex
	next int
	// taken is before a job's last acknowledgement, and finished when the broker is known to have that.
	confirmed, taken, finished map[int]time.Time
	// served has the first and the last confirm of each cluster.
	served map[*cluster.Cluster][2]time.Time
}

func newJobLedger() *jobLedger {
	return &jobLedger{
		confirmed: map[int]time.Time{}, taken: map[int]time.Time{}, finished: map[int]time.Time{}, served: map[*cluster.Cluster][2]time.Time{},
	}
}

func (l *jobLedger) with(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func sendJob(ch *amqp.Channel, queue string, job int) error {
	d, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(job))})
	if err == nil && !d.Wait() {
		return errors.New("the job is not confirmed")
	}
	return err
}

// takeJob acknowledges a job, if the queue has one and handle succeeds.
func takeJob(ch *amqp.Channel, queue string, handle func(job int) error) (job int, _ error) {
	d, ok, err := ch.Get(queue, false)
	if !ok {
		return 0, err
	}
	job, _ = strconv.Atoi(string(d.Body))
	if err := handle(job); err != nil {
		return 0, err
	}
	return job, d.Ack(false)
}

// work keeps three clients trying a cluster, each slower than the one before. Their user exists only where the definitions are.
func (l *jobLedger) work(t *testing.T, c *cluster.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for i, step := range []func(*amqp.Channel) error{
		func(ch *amqp.Channel) error { return l.publish(c, ch) },
		func(ch *amqp.Channel) error {
			_, err := takeJob(ch, "todo", func(job int) error { return sendJob(ch, "doing", job) })
			return err
		},
		l.finish,
	} {
		clients.Go(func() {
			for retry.Sleep(ctx, 100*time.Millisecond) {
				conn, err := harness.DialAs(c, 1+i%c.Nodes, "shop", "secret", "/")
				if err != nil {
					continue
				}
				if ch, err := conn.Channel(); err == nil && ch.Confirm(false) == nil {
					for step(ch) == nil && retry.Sleep(ctx, 10*time.Millisecond<<i) {
					}
				}
				_ = conn.Close()
			}
		})
	}
	stop = func() { cancel(); clients.Wait() }
	t.Cleanup(stop)
	return stop
}

func (l *jobLedger) publish(c *cluster.Cluster, ch *amqp.Channel) error {
	var job int
	l.with(func() { l.next++; job = l.next })
	if err := sendJob(ch, "todo", job); err != nil {
		return err
	}
	l.with(func() {
		now := time.Now()
		if _, has := l.served[c]; !has {
			l.served[c] = [2]time.Time{now}
		}
		l.confirmed[job], l.served[c] = now, [2]time.Time{l.served[c][0], now}
	})
	return nil
}

func (l *jobLedger) finish(ch *amqp.Channel) error {
	job, err := takeJob(ch, "doing", func(job int) error {
		l.with(func() { l.taken[job] = time.Now() })
		return nil
	})
	if job == 0 || err != nil {
		return err
	}
	if _, err = ch.QueueDeclarePassive("doing", true, false, false, false, nil); err == nil {
		l.with(func() { l.finished[job] = time.Now() })
	}
	return err
}

func (l *jobLedger) awaitProgress(t *testing.T) {
	t.Helper()
	var before int
	l.with(func() { before = len(l.finished) })
	cluster.Eventually(t, harness.Hang, "jobs are finished", func() (ok bool) {
		l.with(func() { ok = len(l.finished) > before+15 })
		return ok
	})
}

// check empties a cluster, which must have the jobs that waited from one time to another. Each planned switch may have met the
// worker between its publish and its acknowledgement, and so have doubled one job.
func (l *jobLedger) check(t *testing.T, c *cluster.Cluster, from, to time.Time, switches int) {
	t.Helper()
	has, waited, back := map[int]bool{}, 0, 0
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) (err error) {
		for _, queue := range []string{"todo", "doing"} {
			for job := -1; job != 0 && err == nil; {
				job, err = takeJob(ch, queue, func(job int) error { has[job] = true; return nil })
			}
		}
		return err
	})
	for job, at := range l.confirmed {
		if taken, is := l.taken[job]; at.Before(from) && (!is || taken.After(to)) {
			waited++
			if !has[job] {
				t.Errorf("job %d is lost", job)
			}
		}
		if finished, is := l.finished[job]; is && finished.Before(from) && has[job] {
			back++
		}
	}
	t.Logf("of %d confirmed jobs, %d were finished and %d had to be there; %d have come back", len(l.confirmed), len(l.finished), waited, back)
	if waited < 20 || back > switches {
		t.Error("too few jobs have waited, or finished ones have come back")
	}
}
