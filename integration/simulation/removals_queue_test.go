package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file has the clients of a history of removals, and the ways in which they remove messages.

// removalWay is one way in which messages leave a queue. Its cause is 0 if the messages must not be kept.
type removalWay struct {
	name   string
	cause  backingqueue.Cause
	args   rabbit.Table
	policy string // further keys of the queue's policy
	// remove removes the first messages of the queue, and returns their number.
	remove func(h *removalHistory, q *removingQueue) int
}

const removalMaxLength = 3

var removalWays = []removalWay{
	{name: "a purge", cause: backingqueue.Purged, remove: (*removalHistory).purge},
	{name: "a deletion", cause: backingqueue.Deleted, remove: func(h *removalHistory, q *removingQueue) int { return h.take(q, nil) }},
	{name: "an expiry", cause: backingqueue.Expired, args: rabbit.Table{"x-message-ttl": 300}, remove: func(_ *removalHistory, q *removingQueue) int {
		time.Sleep(400 * time.Millisecond)
		return len(q.published)
	}},
	{name: "a length limit", cause: backingqueue.OverLength, args: rabbit.Table{"x-max-length": removalMaxLength},
		remove: func(_ *removalHistory, q *removingQueue) int { return len(q.published) - removalMaxLength }},
	{name: "a rejection", cause: backingqueue.Rejected, remove: (*removalHistory).reject},
	{name: "a dead letter without a target", cause: backingqueue.Rejected, args: rabbit.Table{"x-dead-letter-exchange": "amq.fanout"},
		remove: (*removalHistory).rejectAndAwait},
	{name: "a kept acknowledgement", cause: backingqueue.Acknowledged, policy: `"keep-removed":"all"`, remove: (*removalHistory).acknowledge},
	{name: "an acknowledgement", remove: (*removalHistory).acknowledge},
	{name: "a dead letter that arrives", args: rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": ballast},
		remove: (*removalHistory).reject},
	{name: "a move", remove: func(h *removalHistory, q *removingQueue) int { return h.take(q, &selection.Destination{To: ballast}) }},
	{name: "a purge under keep-removed: none", policy: `"keep-removed":"none"`, remove: (*removalHistory).purge},
}

// removingQueue is the queue of one episode. Messages are known by their names, with which their bodies begin.
type removingQueue struct {
	removalWay
	name      string
	mirrored  bool
	transient string // a message that is not written to disk, if any
	began     time.Time
	removedAt [2]time.Time // the earliest and the latest time of the removals

	published []string
	destroyed []string // the messages that must be kept
	found     []string // those that the last search has found
	replayed  []string

	mayBeUnknown, forgotten bool
}

// removals selects all that the queue's policy keeps.
func (q *removingQueue) removals() *selection.Removals {
	of := &selection.Removals{Causes: backingqueue.AnyCause, Since: selection.Moment{At: clock.RealOf(q.began)}}
	if backingqueue.ByOperator.Has(q.cause) {
		of.Causes = backingqueue.ByOperator
	}
	return of
}

func removalBody(name string) []byte { return []byte(name + strings.Repeat(".", 3000)) }

// withChannel does work that must succeed, on a new connection to the clients' node.
func (h *removalHistory) withChannel(work func(*rabbit.Channel) error) {
	conn := h.client.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(h.c.t, err)
	must(h.c.t, ch.Confirm(false))
	must(h.c.t, work(ch))
}

// declare declares a queue of a random kind, and the target of its replays.
func (h *removalHistory) declare(name string) *removingQueue {
	q := &removingQueue{removalWay: oneOf(h.rng, removalWays...), name: name, mirrored: true}
	kind := oneOf(h.rng, "mirrored", "mirrored", "quorum", "unmirrored")
	h.c.Note(fmt.Sprintf("episode: %s in the %s queue %s", q.removalWay.name, kind, name))
	keys, args := []string{q.policy}, rabbit.Table{}
	for key, value := range q.args {
		args[key] = value
	}
	switch kind {
	case "mirrored":
		keys = append(keys, `"ha-mode":"all","ha-sync-mode":"automatic"`)
		q.transient = name + "/1;"
	case "quorum":
		args["x-queue-type"] = kind
	default:
		q.mirrored = false
	}
	if definition := strings.Trim(strings.Join(keys, ","), ","); definition != "" {
		insist(h.client, admin.SetPolicy, policyOf(name, "{"+definition+"}"))
	}
	insist(h.client, admin.SetPolicy, policyOf(name+"-again", mirrored))
	ch := oneOf(h.rng, h.c.Nodes...).channel()
	declareQueue(h.c.t, ch, name, args)
	declareQueue(h.c.t, ch, name+"-again", nil)
	h.awaitCopies(q)
	q.began = time.Now()
	return q
}

// awaitCopies waits until all queues run, with all their copies synchronised.
func (h *removalHistory) awaitCopies(q *removingQueue) {
	h.c.await(mending, "all copies are synchronised", func() error {
		_, queues, err := h.client.view()
		for _, view := range queues {
			mirrors := max(len(view.Mirrors), len(view.Replicas)-1)
			if view.Name != q.name && strings.HasSuffix(view.Name, "-again") || view.Name == ballast || view.Name == q.name && q.mirrored {
				mirrors = len(h.c.Nodes) - 1
			}
			if view.PID.Node == "" || len(view.InSync) < mirrors {
				return lacking(&view)
			}
		}
		return err
	})
}

// awaitMasterOtherThan waits until the queue and the target of its replays serve without a node.
func (h *removalHistory) awaitMasterOtherThan(q *removingQueue, failed *Node) {
	for _, name := range []string{q.name, q.name + "-again"} {
		h.client.sees(name, "serves without "+failed.Name(), func(view info.Queue) bool {
			return view.PID.Node != "" && view.PID.Node != failed.Name() && !slices.ContainsFunc(view.Mirrors, func(m info.PID) bool {
				return m.Node == failed.Name()
			})
		})
	}
}

// remove publishes the queue's messages between others, and removes some in the queue's way.
func (h *removalHistory) remove(q *removingQueue) {
	q.removedAt[0] = time.Now()
	for range 1 + h.rng.IntN(3) {
		h.withChannel(func(ch *rabbit.Channel) error {
			for range 4 + h.rng.IntN(12) {
				name := fmt.Sprintf("%s/%d;", q.name, len(q.published))
				q.published = append(q.published, name)
				m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, MessageId: name, Body: removalBody(name)}
				if name == q.transient {
					m.DeliveryMode = rabbit.Transient
				}
				if confirm, err := ch.PublishWithDeferredConfirm("", q.name, false, false, m); err != nil || !confirm.Wait() {
					return fmt.Errorf("%s is not confirmed: %w", name, err)
				}
			}
			return nil
		})
		h.sendBallast(h.rng.IntN(20))
	}
	removed := q.published[:q.remove(h, q)]
	if q.cause != 0 {
		q.destroyed = slices.DeleteFunc(slices.Clone(removed), func(name string) bool { return name == q.transient })
	}
	q.removedAt[1] = time.Now().Add(100 * time.Millisecond)
}

// sendBallast passes so many messages of 8 KiB through the stores.
func (h *removalHistory) sendBallast(messages int) {
	h.withChannel(func(ch *rabbit.Channel) error {
		for range messages {
			m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: make([]byte, 8<<10)}
			confirm, err := ch.PublishWithDeferredConfirm("", ballast, false, false, m)
			if err != nil {
				return err
			}
			confirm.Wait()
			if _, _, err := ch.Get(ballast, true); err != nil {
				return err
			}
		}
		return nil
	})
}

func (h *removalHistory) purge(q *removingQueue) int {
	h.withChannel(func(ch *rabbit.Channel) error {
		_, err := ch.QueuePurge(q.name, false)
		return err
	})
	return len(q.published)
}

// take has an operator move some messages, or delete them if to is nil.
func (h *removalHistory) take(q *removingQueue, to *selection.Destination) int {
	count := 1 + h.rng.IntN(len(q.published))
	h.runTask(selection.TaskRequest{VHost: "/", Queue: q.name, Select: selection.Selection{Limit: count}, Destination: to})
	return count
}

func (h *removalHistory) reject(q *removingQueue) int {
	return h.settle(q, func(d *rabbit.Delivery) error { return d.Reject(false) })
}

// rejectAndAwait also waits until the dead letters have left the queue. Until then they are not removed, and a fault would delay that.
func (h *removalHistory) rejectAndAwait(q *removingQueue) int {
	count := h.reject(q)
	h.c.Eventually(time.Minute, "the dead letters leave "+q.name, func() bool {
		held, _ := h.search(q, nil)
		return len(held) == len(q.published)-count
	})
	return count
}

func (h *removalHistory) acknowledge(q *removingQueue) int {
	return h.settle(q, func(d *rabbit.Delivery) error { return d.Ack(false) })
}

func (h *removalHistory) settle(q *removingQueue, how func(*rabbit.Delivery) error) int {
	count := 1 + h.rng.IntN(len(q.published))
	h.withChannel(func(ch *rabbit.Channel) error {
		for range count {
			d, ok, err := ch.Get(q.name, false)
			if !ok {
				return fmt.Errorf("%s has no message: %w", q.name, err)
			}
			if err := how(&d); err != nil {
				return err
			}
		}
		return nil
	})
	return count
}
