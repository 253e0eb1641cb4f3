//go:build compare

package compare

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// tenant is one virtual host of an estate, and what was published to it.
type tenant struct {
	t        *testing.T
	name     string
	random   *rand.Rand
	queues   []string    // that are emptied in the end
	halved   []string    // those of them that lose some messages in Warren
	retried  []string    // those of them whose retries come due during the test
	backlog  bool        // it has a long queue
	busy     atomic.Bool // it is moving, and its clients work faster
	stopLoad func()

	mu    sync.Mutex
	sent  map[string]*sentMessage // by the first line of the body
	last  map[string]int          // by line, the highest number that has arrived
	twice map[string]int          // by queue
}

// sentMessage is one whose order counts within its line: a queue and priority, or a key of the hash exchange.
type sentMessage struct {
	amqpclient.Content
	line, queue        string
	number             int
	confirmed, arrived bool
}

func (v *tenant) dial(address string) (*amqpclient.Channel, error) {
	nc, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	conn, err := amqpclient.Connect(nc, amqpclient.Login{VHost: v.name, User: "guest", Password: "guest", Mechanisms: []string{"PLAIN"}, CallTimeout: harness.Hang})
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm()
	}
	if err != nil {
		conn.Close(time.Second)
	}
	return ch, err
}

func (v *tenant) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatalf("%s: %v", v.name, err)
	}
}

func (v *tenant) with(address string, f func(*amqpclient.Channel)) {
	ch, err := v.dial(address)
	v.must(err)
	defer ch.Connection().Close(harness.Hang)
	f(ch)
}

func randomField(r *rand.Rand, depth int) any {
	n := r.Uint64()
	all := []any{
		n%2 == 0, int8(n), uint8(n), int16(n), uint16(n), int32(n), uint32(n), int64(n), r.Float32(), r.NormFloat64(), nil, fmt.Sprint("é", n), "",
		door.Decimal{Scale: uint8(n % 9), Value: uint32(n)}, door.Timestamp(n >> 32), []byte{0, 255, byte(n)}, door.Table{}, []any{},
	}
	if depth < 3 && n%5 == 0 {
		return []any{randomField(r, depth+1), door.Table{"inner": randomField(r, depth+1)}}
	}
	return all[r.IntN(len(all))]
}

// message makes the next message of a line, with a random choice of properties. queue is "" where an exchange chooses it.
func (v *tenant) message(exchange, key, queue, line string, priority int, more door.Table) *sentMessage {
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.random
	p := property.List{
		Present:      uint16(r.Uint32())&^(property.UserID|property.Expiration) | property.Headers | property.DeliveryMode | property.Priority,
		DeliveryMode: 2, Priority: uint8(priority), ContentType: "a/b", CorrelationID: "c", ReplyTo: "r", MessageID: "m", Type: "t", AppID: "app",
		ClusterID: "cluster", Timestamp: door.Timestamp(r.Uint32()), Headers: door.Table{},
	}
	for i := range 1 + r.IntN(6) {
		p.Headers[fmt.Sprint("h", i)] = randomField(r, 0)
	}
	if r.IntN(300) == 0 {
		p.Headers["many"] = slices.Repeat([]any{int8(1)}, 9000)
	}
	for name, value := range more {
		p.Headers[name] = value
	}
	m := &sentMessage{line: line, queue: queue, number: len(v.sent) + 1, Content: amqpclient.Content{Exchange: exchange, RoutingKey: key}}
	m.Properties, _ = property.Append(nil, p) // its fields all have a form
	id := strconv.Itoa(m.number)
	m.Body = append([]byte(id+"\n"), bytes.Repeat([]byte{byte(m.number)}, []int{0, 10, 100, 1000}[r.IntN(4)]+200_000*(r.IntN(500)/499))...)
	v.sent[id] = m
	return m
}

// publish reports whether all of the messages were answered.
func (v *tenant) publish(ch *amqpclient.Channel, all ...*sentMessage) bool {
	for _, m := range all {
		if ch.Publish(m.Content, false) != nil {
			return false
		}
	}
	for _, m := range all {
		verdict, err := ch.AwaitVerdict(v.t.Context())
		if err != nil {
			return false
		}
		v.mu.Lock()
		m.confirmed = verdict == amqpclient.Confirmed
		v.mu.Unlock()
	}
	return true
}

func (v *tenant) declare(ch *amqpclient.Channel, name string, args door.Table, classic bool) {
	if !classic && v.random.IntN(2) == 0 {
		args["x-queue-type"] = "quorum"
	}
	_, err := ch.QueueDeclare(door.QueueDeclare{Name: name, Durable: true, Arguments: args})
	v.must(err)
	v.queues = append(v.queues, name)
}

// build makes the estate in RabbitMQ.
func (v *tenant) build(ch *amqpclient.Channel) {
	r := v.random
	fill := func(n int, next func() *sentMessage) {
		var all []*sentMessage
		for range n {
			all = append(all, next())
		}
		if !v.publish(ch, all...) {
			v.t.Fatalf("%s: %v", v.name, ch.Err())
		}
	}
	v.must(ch.ExchangeDeclare(door.ExchangeDeclare{Name: "hash", Type: "x-consistent-hash", Durable: true}))
	weight := 1 // RabbitMQ sorts the bindings when it restarts, and would itself give keys other queues if they came in another order
	for i := range 2 + r.IntN(3) {
		weight += r.IntN(3)
		v.declare(ch, fmt.Sprint("shard", i), door.Table{}, false)
		v.must(ch.QueueBind(door.Binding{Source: "hash", Destination: fmt.Sprint("shard", i), RoutingKey: fmt.Sprint(weight)}, false))
	}
	fill(100, v.hashed)
	v.declare(ch, "live", door.Table{}, false)
	for i := range 5 + r.IntN(6) {
		name, limit, count, priorities := fmt.Sprint("q", i), int32(5+r.IntN(20)), r.IntN(60), 1
		target, line := name, name
		switch (i + r.IntN(2)*r.IntN(6)) % 6 {
		case 0:
			count, v.backlog = count+1500, true
			fallthrough
		case 1:
			v.declare(ch, name, door.Table{}, false)
			v.halved = append(v.halved, name)
		case 2:
			priorities = 4
			v.declare(ch, name, door.Table{"x-max-priority": int32(3)}, true)
		case 3:
			count = int(limit) + 5
			v.declare(ch, name, door.Table{"x-max-length": limit, "x-overflow": "reject-publish"}, false)
		case 4:
			count = int(limit)
			v.declare(ch, name, door.Table{"x-max-length": limit}, false)
		case 5:
			target = name + ".retry"
			if v.retryLoop(ch, name) {
				line = ""
			} else {
				name = target
			}
		}
		v.must(ch.QueueBind(door.Binding{Source: "amq.topic", Destination: target, RoutingKey: target + ".#"}, false))
		fill(count, func() *sentMessage {
			priority := r.IntN(priorities)
			if line == "" {
				return v.message("", target, name, "", priority, nil)
			}
			if r.IntN(2) == 0 {
				return v.message("", target, name, fmt.Sprint(line, "/", priority), priority, nil)
			}
			return v.message("amq.topic", target+".k", name, fmt.Sprint(line, "/", priority), priority, nil)
		})
	}
}

// retryLoop declares a queue and its retry queue, and reports whether retries come due before, during and after the moves. Otherwise they
// wait through all moves and kills, and are taken from the retry queue.
func (v *tenant) retryLoop(ch *amqpclient.Channel, name string) (due bool) {
	v.declare(ch, name, door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + ".retry"}, false)
	ttl := int32(v.random.IntN(20_000))
	due = ttl%3 > 0
	if !due {
		ttl = int32(24 * time.Hour / time.Millisecond)
	}
	v.declare(ch, name+".retry", door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name, "x-message-ttl": ttl}, true)
	if due {
		v.queues, v.retried = v.queues[:len(v.queues)-1], append(v.retried, name)
	}
	return due
}

// addRetries comes before a move, by which time the first retries may all have come due.
func (v *tenant) addRetries(ch *amqpclient.Channel) {
	for _, name := range v.retried {
		var all []*sentMessage
		for range 20 {
			all = append(all, v.message("", name+".retry", name, "", 0, nil))
		}
		if !v.publish(ch, all...) {
			v.t.Fatalf("%s: %v", v.name, ch.Err())
		}
	}
}

func (v *tenant) hashed() *sentMessage {
	key := fmt.Sprint("key", rand.IntN(30))
	return v.message("hash", key, "", key, 0, nil)
}

// inWarren takes some messages while Warren serves. RabbitMQ's releases come without the plugin for delayed messages, so these begin here.
func (v *tenant) inWarren(ch *amqpclient.Channel) {
	for _, q := range v.halved {
		v.take(ch, q, 30)
	}
	v.must(ch.ExchangeDeclare(door.ExchangeDeclare{Name: "later", Type: "x-delayed-message", Durable: true, Arguments: door.Table{"x-delayed-type": "fanout"}}))
	v.must(ch.QueueBind(door.Binding{Source: "later", Destination: "live"}, false))
	for delay := range int32(10) {
		v.publish(ch, v.message("later", "", "live", "", 0, door.Table{"x-delay": 1 + 2000*delay}))
	}
}

// startLoad has a publisher and a consumer work through Warren, and reconnect. The publisher repeats what is not confirmed.
func (v *tenant) startLoad(c *cluster.Cluster) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	v.stopLoad = func() { cancel(); clients.Wait() }
	v.t.Cleanup(v.stopLoad)
	addresses := []string{c.Address(1), c.Address(2), c.Address(3)}
	client := func(step func(*amqpclient.Channel, bool) bool) {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
				if ch, err := v.dial(addresses[rand.IntN(3)]); err == nil {
					for first := true; ctx.Err() == nil && step(ch, first); first = false {
						time.Sleep(50 * time.Millisecond)
						if !v.busy.Load() {
							time.Sleep(200 * time.Millisecond)
						}
					}
					ch.Connection().Close(time.Second)
				}
			}
		})
	}
	var pending *sentMessage
	client(func(ch *amqpclient.Channel, _ bool) bool {
		if pending == nil || pending.confirmed {
			pending = nil
			if rand.IntN(2) == 0 {
				pending = v.hashed()
			} else {
				pending = v.message("", "live", "live", "live", 0, nil)
			}
		}
		return v.publish(ch, pending)
	})
	client(func(ch *amqpclient.Channel, first bool) bool {
		if first {
			_, _ = ch.Consume("live", "", 100, nil) // then the channel has an error
		}
		deliveries, cancelled := ch.Deliveries()
		for _, d := range deliveries {
			v.arrived("live", d)
			_ = ch.Ack(d.Tag, false) // or it comes again
		}
		return ch.Err() == nil && !cancelled
	})
}

func (v *tenant) take(ch *amqpclient.Channel, queue string, most int) {
	for range most {
		d, ok, err := ch.Get(queue)
		v.must(err)
		if !ok {
			return
		}
		v.arrived(queue, d)
		v.must(ch.Ack(d.Tag, false))
	}
}

// drain consumes what a queue has, because each get from a quorum queue waits for the disk. Only a get shows that nothing is left.
func (v *tenant) drain(ch *amqpclient.Channel, queue string) {
	q, err := ch.QueueDeclare(door.QueueDeclare{Name: queue, Passive: true})
	v.must(err)
	if q.Messages > 0 {
		tag, err := ch.Consume(queue, "", math.MaxUint16, nil)
		v.must(err)
		got := 0
		collect := func() bool {
			deliveries, _ := ch.Deliveries()
			for _, d := range deliveries {
				v.arrived(queue, d)
				v.must(ch.Ack(d.Tag, false))
			}
			got += len(deliveries)
			return got >= int(q.Messages)
		}
		cluster.Eventually(v.t, harness.Hang, v.name+": "+queue+" delivers what it has", collect)
		v.must(ch.Cancel(tag))
		collect()
	}
	v.take(ch, queue, math.MaxInt)
}

// withoutBrokerHeaders takes out what brokers add for deliveries, delays, dead letters and the way back.
func withoutBrokerHeaders(properties []byte) []byte {
	p := property.Edit(properties)
	for _, name := range strings.Fields("x-delivery-count x-delay x-original-exchange x-death x-first-death-queue x-first-death-reason " +
		"x-first-death-exchange x-last-death-queue x-last-death-reason x-last-death-exchange") {
		p.DeleteHeader(name)
	}
	out, _ := p.Bytes() // then they differ
	return out
}

func (v *tenant) arrived(queue string, d amqpclient.Delivery) {
	v.mu.Lock()
	defer v.mu.Unlock()
	id, _, _ := bytes.Cut(d.Body, []byte("\n"))
	m := v.sent[string(id)]
	if m == nil || !bytes.Equal(m.Body, d.Body) {
		v.t.Errorf("%s: queue %s has a body that was not published: %.40q", v.name, queue, d.Body)
		return
	}
	if got, want := withoutBrokerHeaders(d.Properties), withoutBrokerHeaders(m.Properties); !bytes.Equal(got, want) || cmp.Or(m.queue, queue) != queue {
		v.t.Errorf("%s: message %s for queue %q is in %s with the properties\n%.600q, want\n%.600q", v.name, id, m.queue, queue, got, want)
	}
	exchange, _ := property.Edit(d.Properties).Header("x-original-exchange")
	if m.line != "" && (d.RoutingKey != m.RoutingKey || d.Exchange != m.Exchange && exchange != m.Exchange) {
		v.t.Errorf("%s: message %s has exchange %q and key %q, want %q and %q", v.name, id, d.Exchange, d.RoutingKey, m.Exchange, m.RoutingKey)
	}
	if m.arrived {
		v.twice[queue]++
		return
	}
	m.arrived = true
	if v.last == nil {
		v.last = map[string]int{}
	}
	if m.queue == "" && cmp.Or(v.last[m.line+" in"], slices.Index(v.queues, queue)+1) != slices.Index(v.queues, queue)+1 {
		v.t.Errorf("%s: %s has messages in two queues", v.name, m.line)
	}
	if m.line != "" && m.number < v.last[m.line] {
		v.t.Errorf("%s: message %s of %s (%d bytes) comes after %d", v.name, id, m.line, len(m.Body)+len(m.Properties), v.last[m.line])
	}
	v.last[m.line], v.last[m.line+" in"] = m.number, slices.Index(v.queues, queue)+1
}

// missing are the numbers of the confirmed messages that have not arrived, by queue.
func (v *tenant) missing() map[string][]int {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := map[string][]int{}
	for _, m := range v.sent {
		if m.confirmed && !m.arrived {
			all[m.queue] = append(all[m.queue], m.number)
		}
	}
	return all
}
