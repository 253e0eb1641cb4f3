package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// books follow each message of one queue while nothing fails that the queue needs. So they are exact: no message may be missing or
// come twice, and the queue's own counts must equal theirs. Any goroutine may use them.
type books struct {
	queue    string
	counts   bool // the queue counts deliveries
	complain func(format string, args ...any)

	mu      sync.Mutex
	entries map[int]*entry // by the number with which a body begins
}

// entry is one message in the books.
type entry struct {
	size     int
	standing standing
	returns  int // how often a consumer has given it back
}

// standing says where a message is.
type standing string

const (
	isReady     standing = "ready"
	isHeld      standing = "held by a consumer"
	isConsumed  standing = "consumed"
	isLetter    standing = "rejected or refused"
	isForwarded standing = "taken from the queue of dead letters"
)

func newBooks(h *History, queue string, counts bool) *books {
	return &books{queue: queue, counts: counts, complain: h.complain, entries: map[int]*entry{}}
}

// enter returns the body of a new message.
func (b *books) enter(size int) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	number := len(b.entries)
	body := fmt.Appendf(nil, "%d %s ", number, b.queue)
	body = append(body, make([]byte, size)...)
	b.entries[number] = &entry{size: len(body), standing: isReady}
	return body
}

// owns reports whether a body is one of these books'.
func (b *books) owns(body []byte) bool {
	_, rest, _ := bytes.Cut(body, []byte(" "))
	return bytes.HasPrefix(rest, []byte(b.queue+" "))
}

// change moves a message from one standing to another, and returns its entry as it was.
func (b *books) change(body []byte, from, to standing) entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	digits, _, _ := bytes.Cut(body, []byte(" "))
	number, err := strconv.Atoi(string(digits))
	e := b.entries[number]
	if err != nil || e == nil || e.size != len(body) {
		b.complain("queue %q has delivered a message that nobody published: %.30q", b.queue, body)
		return entry{}
	}
	was := *e
	if e.standing != from {
		b.complain("the books do not balance: message %d of queue %q is %s, although it was %s", number, b.queue, to, e.standing)
	}
	e.standing = to
	if to == isReady {
		e.returns++
	}
	return was
}

// delivered notes a delivery. Its flag and its count may show only what consumers have given back.
func (b *books) delivered(d *rabbit.Delivery, to standing) {
	was := b.change(d.Body, isReady, to)
	count, _ := d.Headers["x-delivery-count"].(int64)
	wrongCount := b.counts && int(count) != was.returns
	if d.Redelivered != (was.returns > 0) || wrongCount {
		b.complain("a planned move shows: %.20q was given back %d times, and comes with redelivered=%t and the count %d",
			d.Body, was.returns, d.Redelivered, count)
	}
}

// sum counts the messages with a standing, and their bytes.
func (b *books) sum(of standing) (messages, size uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.entries {
		if e.standing == of {
			messages, size = messages+1, size+uint64(e.size)
		}
	}
	return messages, size
}

// noneIs returns an error that names the messages with one of the standings, if there are any.
func (b *books) noneIs(standings ...standing) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	numbers := slices.DeleteFunc(slices.Sorted(maps.Keys(b.entries)), func(number int) bool {
		return !slices.Contains(standings, b.entries[number].standing)
	})
	if len(numbers) == 0 {
		return nil
	}
	return fmt.Errorf("%d messages of queue %q are still %v, the first of them number %d", len(numbers), b.queue, standings, numbers[0])
}
