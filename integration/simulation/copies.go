package simulation

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
)

// view is what a node knows of the cluster, as operators see it.
func (n *Node) view() (text string, queues []info.Queue, err error) {
	err = n.Ask(func(ctx context.Context, a admin.Node) error {
		qs, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/"})
		if err != nil {
			return err
		}
		bindings, err := admin.ListBindings.All(ctx, a, admin.BindingFilter{VHost: "/"})
		if err != nil {
			return err
		}
		policies, err := admin.ListPolicies.All(ctx, a, admin.ObjectName{VHost: "/"})
		queues = qs
		for i := range qs {
			qs[i].Figures = info.Figures{}
		}
		text = fmt.Sprintf("%+v\n%+v\n%+v", qs, bindings, policies)
		return err
	})
	return text, queues, err
}

// mending is how soon all copies must be back. A mirror that was dropped several times is kept out for longer each time.
const mending = 2 * time.Minute

// agreed returns the queues if all nodes serve and know the same.
func (c *Cluster) agreed() (queues []info.Queue, err error) {
	first := ""
	for i, n := range c.Nodes {
		var text string
		if text, queues, err = n.view(); err != nil {
			return nil, fmt.Errorf("ask %s: %w", n.Name(), err)
		}
		if i > 0 && text != first {
			return nil, fmt.Errorf("%s knows\n%s\n%s knows\n%s", c.Nodes[0].Name(), first, n.Name(), text)
		}
		first = text
	}
	return queues, nil
}

func lacking(q *info.Queue) error {
	return fmt.Errorf("queue %s is %s, %v of %v are synchronised", q.Name, q.State, q.InSync, q.Mirrors)
}

// whole waits until the cluster can do without any one node: for a few seconds, so that what earlier faults set off has happened.
func (c *Cluster) whole(t *Topology) {
	c.t.Helper()
	look := func() error {
		queues, err := c.agreed()
		for _, q := range queues {
			if t.expects(q.Name) && q.Name != "alone" && len(q.InSync) < max(1, len(q.Mirrors), len(q.Replicas)-1) {
				c.syncNewMirrors(q.Name)
				return lacking(&q)
			}
		}
		return err
	}
	c.await(mending, "all nodes know the same, and all mirrors are synchronised", func() error {
		if err := look(); err != nil {
			return err
		}
		time.Sleep(4 * time.Second)
		return look()
	})
}

// settled waits until all nodes know the same, only the queues of the topology are left, and all nodes have synchronised copies.
func (c *Cluster) settled(t *Topology) {
	c.t.Helper()
	c.await(mending, "all nodes know the same, no other queue is left, and all mirrors are synchronised", func() error {
		queues, err := c.agreed()
		for _, q := range queues {
			if !t.expects(q.Name) || q.Name != "alone" && len(q.InSync) != t.queue(q.Name).mirrors(len(c.Nodes)) {
				c.syncNewMirrors(q.Name)
				return lacking(&q)
			}
		}
		return err
	})
}

// fill publishes a few messages to each queue that stay there.
func (t *Topology) fill(c *Cluster) {
	c.t.Helper()
	ch, err := c.Nodes[0].Connect().Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	for i := range 5 {
		for _, q := range t.Queues {
			var d *rabbit.DeferredConfirmation
			if q.Far {
				continue
			}
			if err == nil {
				d, err = ch.PublishWithDeferredConfirm("", q.Name, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Append(nil, q.Name, i)})
			}
			if err == nil && i == 4 && !d.Wait() && q.Room == 0 { // a shovel's last repeats may have taken the room
				err = fmt.Errorf("%s refuses messages", q.Name)
			}
		}
	}
	if err != nil {
		c.t.Errorf("the queues cannot be filled: %v", err)
	}
}

// stored is what a stopped node has of each queue.
func (n *Node) stored() (map[backingqueue.ID][]string, error) {
	s, err := store.Open(store.Options{Dir: dataDir + "/queues", FS: n.disk.mem, Passive: true})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	content := map[backingqueue.ID][]string{}
	for _, id := range s.IDs() {
		q, _, err := s.Open(id, backingqueue.Options{Durable: true})
		if err != nil {
			return nil, err
		}
		content[id] = []string{}
		for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
			e, _, err := q.Get(seq)
			if err != nil {
				return nil, err
			}
			content[id] = append(content[id], fmt.Sprintf("%d: %.20s %x", seq, e.Message.Body, crc32.ChecksumIEEE(e.Message.Body)))
		}
	}
	return content, nil
}

// equalCopies compares what the disks of nodes hold that have ended.
func (c *Cluster) equalCopies() {
	c.t.Helper()
	var stored []map[backingqueue.ID][]string
	for _, n := range c.Nodes {
		s, err := n.stored()
		if err != nil {
			c.t.Errorf("read the disk of %s: %v", n.Name(), err)
			return
		}
		stored = append(stored, s)
	}
	for i, s := range stored {
		for id, content := range s {
			next := (i + 1) % len(stored)
			if other, there := stored[next][id]; there && !slices.Equal(content, other) {
				c.t.Errorf("the copies of a queue differ\nqueue %d: %s has %d messages %s, %s has %d %s", id, c.Nodes[i].Name(), len(content), ends(content), c.Nodes[next].Name(), len(other), ends(other))
			}
		}
	}
}

func ends(content []string) string {
	if len(content) == 0 {
		return ""
	}
	return fmt.Sprintf("(%q to %q)", content[0], content[len(content)-1])
}
