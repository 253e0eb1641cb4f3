package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup/archive"
)

func TestPruneTellsExpiredQueuesFromDeletedOnes(t *testing.T) {
	inBubble(t, func(t *testing.T) { playExpiries(t, 8) })
}

// playExpiries makes a backup each night, after which a queue with messages expires. One such queue is deleted instead.
// The node is off by day, so only its disk remembers.
func playExpiries(t *testing.T, nights int) {
	const keep = 2
	c := serving(t, 1, 1)
	n := c.Nodes[0]
	b := tool{node: n, dir: t.TempDir()}
	var spared []string
	for night := range nights {
		ch, session := n.channel(), fmt.Sprint("session-", night)
		_, err := ch.QueueDeclare(session, true, false, false, false, amqp.Table{"x-expires": int32(2000)})
		must(t, err)
		publish(t, ch, session, 0, 3)
		created := b.create()
		if created.Messages() != 3 {
			t.Fatalf("the backup of night %d has %d messages", night, created.Messages())
		}
		dir, err := archive.OpenForWriting(b.dir, false)
		must(t, err)
		p, err := dir.Prune(keep)
		must(t, err)
		ids, err := dir.IDs()
		must(t, err)
		must(t, dir.Close())
		if p.Kept > keep+len(spared) || len(created.Expired) > keep+len(spared) ||
			slices.ContainsFunc(spared, func(id string) bool { return !slices.Contains(ids, id) }) {
			t.Fatalf("night %d: prune gives %+v, and is to spare %v", night, p, spared)
		}
		if night == 3 {
			_, err := ch.QueueDelete(session, false, false, false)
			must(t, err)
			spared = append(spared, created.ID)
		}
		time.Sleep(4 * time.Second)
		n.Kill()
		time.Sleep(24 * time.Hour)
		n.Start()
	}
}
