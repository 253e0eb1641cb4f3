package simulation

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// outpost starts a process on a further machine, which reaches the cluster's nodes over a line.
func (c *Cluster) outpost(name string, line Path) *process {
	p := c.net.machine(name, newDisk(rand.New(rand.NewPCG(1, 1)), Speed{})).start()
	c.t.Cleanup(func() { p.kill(true) })
	c.changeLine(p, func(p *Path) { *p = line })
	return p
}

func (c *Cluster) changeLine(to *process, change func(*Path)) {
	for _, n := range c.Nodes {
		c.net.set(to.on.Name, n.Machine.Name, change)
		c.net.set(n.Machine.Name, to.on.Name, change)
	}
}

// numberIn reads the number with which a body begins.
func numberIn(body []byte) (int, error) {
	number, _, _ := bytes.Cut(body, []byte(" "))
	return strconv.Atoi(string(number))
}

// publishJobs comes before all other messages.
func (l *ledger) publishJobs(t *testing.T, n *Node, size int) {
	const jobs = 20
	publishSized(t, n.channel(), toWorkers, 0, jobs, size)
	for range jobs {
		l.note(l.confirmed, l.enter(toWorkers))
	}
}

// jobWorker acknowledges a job when the next queue has confirmed it. The broker cannot know that the two belong together.
func jobWorker(ctx context.Context, from, to string) func(*rabbit.Channel) error {
	return func(ch *rabbit.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		return consumer(ctx, from, func(job rabbit.Delivery) error {
			time.Sleep(70 * time.Millisecond)
			d, err := ch.PublishWithDeferredConfirm("", to, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: job.Body})
			if err != nil || !d.Wait() {
				return errors.Join(err, errors.New("the job is not confirmed"))
			}
			return job.Ack(false)
		})(ch)
	}
}
