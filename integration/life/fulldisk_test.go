//go:build soak

package life

import (
	"context"
	"errors"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// roomToFill is how much each volume has free when the backlogs begin to grow.
	roomToFill = 160 * mebibyte
	// lastingAlarm is how long an alarm must stand. A node can end a shorter one by freeing the space of messages that are already gone.
	lastingAlarm = 10 * time.Second

	diskAlarm = "rabbitmq_alarms_free_disk_space_watermark"
)

// fillAndPurge has two backlogs fill all volumes together, so that their messages share every file. The purge of one backlog must end the
// alarm, and the other backlog must stay whole.
func (l *life) fillAndPurge(int) {
	for _, i := range nodes {
		release, err := l.volumes[i].leave(roomToFill)
		l.t.must(err)
		defer func() { l.t.must(release()) }()
	}
	l.publishUntilAlarm(l.load.kept, l.load.purged)

	began := time.Now()
	l.tool("rabbitmqctl", 3, "purge_queue", l.load.purged.name)
	l.await("the purge ends the disk alarm", func() error { return l.haveSums(map[string]int{diskAlarm: 0}) })
	l.t.figure("the disk alarm has ended %.0f s after the purge", time.Since(began).Seconds())
	l.eachQueue(l.load.kept, "the consumer of ", l.load.kept.drain)
}

func (l *life) publishUntilAlarm(backlogs ...*flow) {
	var publishers sync.WaitGroup
	defer publishers.Wait()
	ctx, stop := context.WithCancel(l.ctx)
	defer stop()
	for _, f := range backlogs {
		f.rate.Store(150)
		publishers.Go(func() {
			l.clients.session(ctx, "the publisher of "+f.name, 1, "", func(ch *amqp.Channel) error { return f.publish(ch, func() {}) })
		})
	}
	lastWithoutAlarm := time.Now()
	l.await("the backlogs raise a lasting disk alarm", func() error {
		m, err := l.scrape("/metrics", nodes...)
		if err != nil || m.sums[diskAlarm] == 0 {
			lastWithoutAlarm = time.Now()
		}
		if time.Since(lastWithoutAlarm) < lastingAlarm {
			return errors.Join(err, errors.New("no alarm has lasted"))
		}
		return nil
	})
}
