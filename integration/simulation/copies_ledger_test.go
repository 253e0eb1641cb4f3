package simulation

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
)

// copyLedger knows what the queues of a history of copies owe their clients, and what they must not deliver.
type copyLedger struct {
	c        *Cluster
	names    []string // in the order of publishing
	messages map[string]*ledgerEntry
	// unanswered counts, by queue, the requests for a message that got no answer. Each may have left a message
	// unacknowledged for a while, and a purge does not remove such a message.
	unanswered map[string]int
}

// ledgerEntry is what has become of one message.
type ledgerEntry struct {
	number               int
	ttl                  time.Duration // 0: it does not expire
	published, confirmed time.Time     // confirmed is zero without a confirm
	delivered            bool
	// owed says that the message was confirmed, and that no delivery, purge or destroyed disk has released the queue from it.
	owed bool
	// purged says that the queue has answered a purge while it owed the message.
	purged bool
	// counted says that the message was destroyed in a way that the queue can notice, so messages_lost must include it.
	counted bool
	// damaged says that the history has flipped a bit of the message on some disk.
	damaged bool
	// acknowledged is the acknowledgement of the last delivery. It is nil unless the consumer's node has certainly taken one.
	acknowledged *acknowledgement
	// salvaged says that the message has come back from quarantine.
	salvaged bool
}

// mayHaveExpired says whether the message's time to live may be over.
func (m *ledgerEntry) mayHaveExpired() bool {
	return m.ttl > 0 && time.Since(m.published) > m.ttl-sharedTime.grants(skew)
}

// add enters a message that is about to be published, and returns its name. No name is the beginning of another.
func (l *copyLedger) add(queue string, ttl time.Duration) string {
	number := len(l.names) + 1
	name := fmt.Sprintf("%s/%d;", queue, number)
	l.names = append(l.names, name)
	l.messages[name] = &ledgerEntry{number: number, ttl: ttl, published: time.Now()}
	return name
}

func nameIn(body []byte) string { return string(body[:bytes.IndexByte(body, ';')+1]) }

func queueOfName(name string) string {
	queue, _, _ := strings.Cut(name, "/")
	return queue
}

// where returns the names of a queue's messages for which a condition holds, in the order of publishing.
func (l *copyLedger) where(queue string, condition func(*ledgerEntry) bool) (names []string) {
	for _, name := range l.names {
		if queueOfName(name) == queue && condition(l.messages[name]) {
			names = append(names, name)
		}
	}
	return names
}

// owedBy returns the messages that a queue must still deliver.
func (l *copyLedger) owedBy(queue string) []string {
	return l.where(queue, func(m *ledgerEntry) bool { return m.owed && !m.mayHaveExpired() })
}

func (l *copyLedger) confirm(name string) {
	m := l.messages[name]
	m.confirmed, m.owed = time.Now(), true
}

// purge releases a queue from all messages. If the purge was answered, those messages must never be delivered.
func (l *copyLedger) purge(queue string, answered bool) {
	for _, name := range l.where(queue, func(*ledgerEntry) bool { return true }) {
		m := l.messages[name]
		m.purged = m.purged || answered && !m.confirmed.IsZero() && !m.delivered
		m.owed, m.counted = false, false
	}
}

func (l *copyLedger) expectCounted(names []string) {
	for _, name := range names {
		l.messages[name].counted = true
	}
}

// deliver checks a message that a client has asked a queue for at the given time.
func (l *copyLedger) deliver(queue string, d *rabbit.Delivery, asked time.Time) {
	name := nameIn(d.Body)
	m := l.messages[name]
	if m == nil || queueOfName(name) != queue {
		l.c.t.Fatalf("a message is delivered that nobody has published: %s has %.40q", queue, d.Body)
	}
	if m.delivered && !d.Redelivered {
		l.c.t.Errorf("a message is delivered again without the redelivered flag\n%s", name)
	}
	if m.ttl > 0 && !m.confirmed.IsZero() && asked.Sub(m.confirmed) > m.ttl+sharedTime.grants(skew) {
		l.c.t.Errorf("an expired message is delivered\n%s was confirmed at %s with a time to live of %s", name, l.c.age(m.confirmed), m.ttl)
	}
	if m.purged && d.Redelivered && l.unanswered[queue] > 0 {
		l.unanswered[queue]--
	} else if m.purged {
		l.c.t.Errorf("a purged message is delivered\n%s", name)
	}
	m.delivered, m.owed, m.purged, m.counted = true, false, false, false
}

// judgeCount checks the count of lost messages of a queue that has delivered all that it holds.
func (l *copyLedger) judgeCount(q info.Queue) {
	lost := l.where(q.Name, func(m *ledgerEntry) bool { return m.counted && m.ttl == 0 })
	l.c.Note(fmt.Sprintf("%s has lost %d messages, and counts %d (unknown: %t)", q.Name, len(lost), q.Lost, q.LostMore))
	if len(lost) > int(q.Lost) && !q.LostMore {
		l.c.t.Errorf("a loss is counted too low\n%s counts %d messages, and lacks the %d confirmed ones %v", q.Name, q.Lost, len(lost), lost)
	}
}
