//go:build soak

package integration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const (
	churnNodes = 3
	// churnLanes is how many objects exist at once, whatever the count.
	churnLanes = 8
	// heapNoise is by how much the live heap of a node may differ without a leak: buffers, and the cache of Raft's log.
	heapNoise = 128 << 10
	// heapTimeout is how long a node may keep what it knows of an object that is gone.
	heapTimeout = 30 * time.Second
	// churnRounds is in how many rounds the heap may grow. A buffer or a cache fills once, and a leak grows in each.
	churnRounds = 4
)

// churn makes and removes objects beside clients that stay.
type churn struct {
	t        *testing.T
	c        *cluster.Cluster
	profiles []string
	lanes    []*churnLane
}

// churnLane is a client that lives as long as the test, with one channel for everything that it does.
type churnLane struct {
	*amqp.Channel
	conn     *amqp.Connection
	uri, api string
	queue    string // is its own, and mirrored
}

// churnKinds each make one object of a name, use it, and remove it.
var churnKinds = []struct {
	name  string
	cycle func(l *churnLane, name string) error
}{
	{"connections", func(l *churnLane, _ string) error { return l.visit(l.uri) }},
	{"channels", func(l *churnLane, _ string) error {
		ch, err := l.conn.Channel()
		if err != nil {
			return err
		}
		return harness.FirstOf(ch.Confirm(false), passMessage(ch, "", l.queue, l.queue), ch.Close())
	}},
	{"queues", func(l *churnLane, name string) error {
		return harness.FirstOf(l.declare(name), passMessage(l.Channel, "", name, name), l.remove(name))
	}},
	{"exchanges", func(l *churnLane, name string) error {
		return harness.FirstOf(l.ExchangeDeclare(name, "topic", true, false, false, false, nil), l.QueueBind(l.queue, "#", name, false, nil),
			passMessage(l.Channel, name, name, l.queue), l.ExchangeDelete(name, false, false))
	}},
	{"bindings", func(l *churnLane, name string) error {
		return harness.FirstOf(l.QueueBind(l.queue, name+".*", "amq.topic", false, nil), passMessage(l.Channel, "amq.topic", name+".x", l.queue),
			l.QueueUnbind(l.queue, name+".*", "amq.topic", nil))
	}},
	{"consumers", func(l *churnLane, name string) error {
		return harness.FirstOf(confirmedPublish(l.Channel, "", l.queue), l.consumeOne(l.queue, name))
	}},
	{"shovels", func(l *churnLane, name string) error {
		value := fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":"%s.in","dest-uri":"amqp://","dest-queue":%[1]q}}`, l.queue)
		path := "parameters/shovel/%2F/" + name
		return harness.FirstOf(l.ask(http.MethodPut, path, value), confirmedPublish(l.Channel, "", l.queue+".in"), l.consumeOne(l.queue, "moved"),
			l.ask(http.MethodDelete, path, ""))
	}},
	{"users", func(l *churnLane, name string) error {
		return harness.FirstOf(l.ask(http.MethodPut, "users/"+name, `{"password":"guest","tags":""}`),
			l.ask(http.MethodPut, "permissions/%2F/"+name, `{"configure":".*","write":".*","read":".*"}`),
			l.visit(strings.Replace(l.uri, "guest", name, 1)), l.ask(http.MethodDelete, "users/"+name, ""))
	}},
}

// TestChurn: whatever comes and goes leaves nothing behind. Each kind runs COUNT= times, which fills caches and pools, and
// then ten times as often. After that the live heap of each node is where it was. PROFILES=DIR keeps the heap profiles.
func TestChurn(t *testing.T) {
	cluster.MeasuresMemory(t)
	count := int(harness.Number(t, "COUNT", 500))
	s := startChurn(t)
	for _, kind := range churnKinds {
		t.Run(kind.name, func(t *testing.T) {
			s.run(t, kind.name+"-few", count, kind.cycle)
			for round := 1; !s.returns(t, fmt.Sprint(kind.name, round), 10*count, kind.cycle); round++ {
				if round == churnRounds {
					t.Fatalf("the heap has grown in each of %d rounds", churnRounds)
				}
			}
		})
	}
}

// returns runs a round, and reports whether the live heap of each node comes back to where it was before.
func (s *churn) returns(t *testing.T, label string, count int, cycle func(*churnLane, string) error) bool {
	before := s.heaps(label + "-before")
	s.run(t, label+"-", count, cycle)
	for end := time.Now().Add(heapTimeout); ; time.Sleep(time.Second) {
		var growth []int
		for i, now := range s.heaps(label + "-after") {
			growth = append(growth, (now-before[i])>>10)
		}
		if back := slices.Max(growth) <= heapNoise>>10; back || time.Now().After(end) {
			t.Logf("%d more changed the live heaps of %v bytes by %v KiB", count, before, growth)
			return back
		}
	}
}

func startChurn(t *testing.T) *churn {
	s := &churn{t: t, c: cluster.Prepare(t, churnNodes)}
	for i := 1; i <= churnNodes; i++ {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		_ = free.Close() // nobody has connected
		// A node keeps the last 2 MiB of its log in memory, which would look like a leak until they are full.
		s.c.Configure(i, "log.level = error\nwarren.debug.listen = "+free.Addr().String())
		s.profiles = append(s.profiles, "http://"+free.Addr().String()+"/debug/pprof/heap?gc=1")
	}
	s.c.StartNodes(1, 2, 3)
	s.c.Ctl(1, "set_policy", "ha", ".", harness.EverywhereInSync, "--apply-to", "queues")
	for i := range churnLanes {
		l := &churnLane{uri: s.c.URI(i%churnNodes + 1), api: s.c.HTTPAddress(i%churnNodes + 1), queue: fmt.Sprint("lane", i)}
		l.conn, l.Channel = harness.ChannelTo(t, l.uri)
		if err := harness.FirstOf(l.Confirm(false), l.declare(l.queue), l.declare(l.queue+".in")); err != nil {
			t.Fatal(err)
		}
		s.lanes = append(s.lanes, l)
	}
	s.keepBusy()
	return s
}

// keepBusy has an application pass persistent messages through a mirrored queue until the test ends. Its confirms also keep
// the journals committed, which would otherwise gather the records of the churn up to their own limit.
func (s *churn) keepBusy() {
	_, ch := harness.ChannelTo(s.t, s.c.URI(1))
	_, err := ch.QueueDeclare("steady", true, false, false, false, nil)
	if err = harness.FirstOf(err, ch.Confirm(false)); err != nil {
		s.t.Fatal(err)
	}
	var app errgroup.Group
	app.Go(func() error {
		for pace := time.Tick(50 * time.Millisecond); s.t.Context().Err() == nil; <-pace {
			confirm, err := ch.PublishWithDeferredConfirm("", "steady", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
			if err != nil || !confirm.Wait() {
				return harness.FirstOf(err, errors.New("a message was not confirmed"))
			}
			if _, ok, err := ch.Get("steady", true); !ok {
				return harness.FirstOf(err, errors.New("a message is missing"))
			}
		}
		return nil
	})
	s.t.Cleanup(func() {
		if err := app.Wait(); err != nil {
			s.t.Errorf("the application beside the churn: %v", err)
		}
	})
}

func (s *churn) run(t *testing.T, prefix string, count int, cycle func(*churnLane, string) error) {
	var lanes errgroup.Group
	for first, l := range s.lanes {
		lanes.Go(func() error {
			for i := first; i < count; i += churnLanes {
				if err := cycle(l, fmt.Sprint(prefix, i)); err != nil {
					return fmt.Errorf("%s%d: %w", prefix, i, err)
				}
			}
			return nil
		})
	}
	if err := lanes.Wait(); err != nil {
		t.Fatal(err)
	}
}

var heapAlloc = regexp.MustCompile(`# HeapAlloc = (\d+)`)

// heaps are the live heaps of the nodes in bytes.
func (s *churn) heaps(label string) (all []int) {
	for i, address := range s.profiles {
		profile := s.fetch(address) // the first collection only empties the pools into their second generation
		if dir := os.Getenv("PROFILES"); dir != "" {
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.pprof", label, i+1)), profile, 0o600); err != nil {
				s.t.Fatal(err)
			}
		}
		found := heapAlloc.FindSubmatch(s.fetch(address + "&debug=1"))
		if found == nil {
			s.t.Fatalf("%s does not name the size of the heap", address)
		}
		n, _ := strconv.Atoi(string(found[1])) // they are digits
		all = append(all, n)
	}
	return all
}

func (s *churn) fetch(address string) []byte {
	answer, err := http.Get(address)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return body
}

func (l *churnLane) declare(queue string) error {
	_, err := l.QueueDeclare(queue, true, false, false, false, nil)
	return err
}

func (l *churnLane) remove(queue string) error {
	_, err := l.QueueDelete(queue, false, false, false)
	return err
}

// visit passes a message through a connection of its own.
func (l *churnLane) visit(uri string) error {
	conn, err := amqp.Dial(uri)
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = harness.FirstOf(ch.Confirm(false), passMessage(ch, "", l.queue, l.queue))
	}
	return harness.FirstOf(err, conn.Close())
}

func (l *churnLane) consumeOne(queue, tag string) error {
	deliveries, err := l.Consume(queue, tag, true, false, false, false, nil)
	if err != nil {
		return err
	}
	select {
	case <-deliveries:
	case <-time.After(harness.Hang):
		return fmt.Errorf("queue %s delivers nothing", queue)
	}
	return l.Cancel(tag, false)
}

func (l *churnLane) ask(method, path, body string) error {
	r, err := http.NewRequest(method, l.api+"/api/"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s %s", method, path, answer.Status, text)
	}
	return err
}

func confirmedPublish(ch *amqp.Channel, exchange, key string) error {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: []byte(key)})
	if err == nil && !confirm.Wait() {
		err = fmt.Errorf("the message with key %s was not confirmed", key)
	}
	return err
}

// passMessage publishes a message, and takes it from its queue.
func passMessage(ch *amqp.Channel, exchange, key, queue string) error {
	if err := confirmedPublish(ch, exchange, key); err != nil {
		return err
	}
	_, ok, err := ch.Get(queue, true)
	if err == nil && !ok {
		err = fmt.Errorf("queue %s is empty", queue)
	}
	return err
}
