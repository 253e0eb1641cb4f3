//go:build compare

package integration

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/info"
	"warren/integration/cluster"
)

func numberFromEnv(name string, otherwise int) int {
	n, err := strconv.Atoi(os.Getenv(name))
	if err != nil {
		return otherwise
	}
	return n
}

// singlePeer is one node of RabbitMQ, of the release that PEER_VERSION names.
type singlePeer struct {
	*peer
	address, management string
}

func startSinglePeer(t *testing.T) *singlePeer {
	t.Setenv("PLUGINS", "rabbitmq_management rabbitmq_consistent_hash_exchange")
	base, _ := strconv.Atoi(peerPort)
	dir, err := os.MkdirTemp("", "warren-peer-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // RabbitMQ may write a last line to its log meanwhile, which would fail t.TempDir
	p := &singlePeer{&peer{peerScript, dir}, fmt.Sprint("127.0.0.1:", base+1), fmt.Sprint("http://127.0.0.1:", base+11)}
	t.Cleanup(func() { _, _ = p.command(context.Background(), "", "wipe").CombinedOutput() })
	p.start(t)
	return p
}

func (p *singlePeer) start(t *testing.T) {
	if out, err := p.command(t.Context(), "", "start", "1").CombinedOutput(); err != nil {
		t.Fatalf("start RabbitMQ: %v\n%s", err, out)
	}
	cluster.Eventually(t, hang, "RabbitMQ's HTTP API answers", func() bool { return getJSON(t, p.management+"/api/overview", new(any)) })
}

func (p *singlePeer) ask(t *testing.T, method, path, body string) {
	r, err := http.NewRequestWithContext(t.Context(), method, p.management+"/api/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	if answer, err := http.DefaultClient.Do(r); err != nil || answer.Body.Close() != nil || answer.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %v, %v", method, path, answer, err)
	}
}

// TestAdoptEstates moves random estates from RabbitMQ to Warren and back under load, with a kill on either side, and compares every message
// byte for byte. ESTATES is how many, SEED the first.
func TestAdoptEstates(t *testing.T) {
	p, c := startSinglePeer(t), cluster.Start(t, 3)
	first := numberFromEnv("SEED", 1)
	for seed := first; seed < first+numberFromEnv("ESTATES", 20) && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { moveEstate(t, p, c, seed) })
	}
}

func moveEstate(t *testing.T, p *singlePeer, c *cluster.Cluster, seed int) {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	var all []*tenant
	for i := range 3 {
		v := &tenant{t: t, name: fmt.Sprintf("estate%d-%d", seed, i), random: rand.New(rand.NewPCG(uint64(seed), uint64(i+1))), sent: map[string]*sentMessage{}}
		p.ask(t, "PUT", "vhosts/"+v.name, "{}")
		p.ask(t, "PUT", "permissions/"+v.name+"/guest", `{"configure":".*","write":".*","read":".*"}`)
		v.with(p.address, v.build)
		c.Ctl(1, "adopt", "start", "amqp://guest:guest@"+p.address, "--management", p.management, "--vhost", v.name)
		c.Ctl(1, "set_policy", "-p", v.name, "--apply-to", "classic_queues", "ha", ".", everywhereInSync)
		v.startLoad(c)
		all = append(all, v)
	}
	kills := []func(mover int){
		func(int) { p.kill(t, "1"); p.start(t) },
		func(mover int) { c.Kill(mover); c.StartNode(mover) },
	}
	random.Shuffle(2, func(i, j int) { kills[i], kills[j] = kills[j], kills[i] })
	for i, verb := range []string{"switch", "back"} {
		victim := random.IntN(len(all))
		for n, v := range all {
			if n == victim {
				v.interrupt(c, verb, uint64(random.IntN(1500)), kills[i])
			}
			v.move(c, verb)
			if verb == "switch" {
				v.with(c.Address(1), v.inWarren)
			}
		}
	}
	for _, v := range all {
		v.stopLoad()
		cluster.Eventually(t, 3*hang, "every message of "+v.name+" has arrived", func() bool {
			v.with(p.address, func(ch *amqp.OutboundChannel) {
				for _, q := range v.queues {
					v.take(ch, q, math.MaxInt)
				}
			})
			return t.Failed() || v.missing() == 0
		})
		t.Logf("%s: %d queues, %d messages, %d of them twice", v.name, len(v.queues), len(v.sent), v.twice)
		cluster.Eventually(t, hang, "the adoption ends", func() bool { return c.Tool("rabbitmqctl", 1, "adopt", "finish", "--vhost", v.name).Code == 0 })
		c.Ctl(1, "delete_vhost", v.name)
		p.ask(t, "DELETE", "vhosts/"+v.name, "")
	}
}

// tenant is one virtual host of an estate, and what was published to it.
type tenant struct {
	t        *testing.T
	name     string
	random   *rand.Rand
	queues   []string // that are emptied in the end
	halved   []string // those of them that lose some messages in Warren
	stopLoad func()

	mu    sync.Mutex
	sent  map[string]*sentMessage // by the first line of the body
	last  map[string]int          // by line, the highest number that has arrived
	twice int
}

// sentMessage is one whose order counts within its line: a queue and priority, or a key of the hash exchange.
type sentMessage struct {
	amqp.Content
	line, queue        string
	number             int
	confirmed, arrived bool
}

func (v *tenant) dial(address string) (*amqp.OutboundChannel, error) {
	nc, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	conn, err := amqp.Connect(nc, amqp.Login{VHost: v.name, User: "guest", Password: "guest", Mechanisms: []string{"PLAIN"}, CallTimeout: hang})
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

func (v *tenant) with(address string, f func(*amqp.OutboundChannel)) {
	ch, err := v.dial(address)
	v.must(err)
	defer ch.Connection().Close(hang)
	f(ch)
}

func randomField(r *rand.Rand, depth int) any {
	n := r.Uint64()
	all := []any{
		n%2 == 0, int8(n), uint8(n), int16(n), uint16(n), int32(n), uint32(n), int64(n), r.Float32(), r.NormFloat64(), nil, fmt.Sprint("é", n), "",
		amqp.Decimal{Scale: uint8(n % 9), Value: uint32(n)}, amqp.Timestamp(n >> 32), []byte{0, 255, byte(n)}, amqp.Table{}, []any{},
	}
	if depth < 3 && n%5 == 0 {
		return []any{randomField(r, depth+1), amqp.Table{"inner": randomField(r, depth+1)}}
	}
	return all[r.IntN(len(all))]
}

// message makes the next message of a line, with a random choice of properties. queue is "" where an exchange chooses it.
func (v *tenant) message(exchange, key, queue, line string, priority int, more amqp.Table) *sentMessage {
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.random
	p := amqp.Properties{
		Present:      uint16(r.Uint32())&^(amqp.PropUserID|amqp.PropExpiration) | amqp.PropHeaders | amqp.PropDeliveryMode | amqp.PropPriority,
		DeliveryMode: 2, Priority: uint8(priority), ContentType: "a/b", CorrelationID: "c", ReplyTo: "r", MessageID: "m", Type: "t", AppID: "app",
		ClusterID: "cluster", Timestamp: amqp.Timestamp(r.Uint32()), Headers: amqp.Table{},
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
	m := &sentMessage{line: line, queue: queue, number: len(v.sent) + 1, Content: amqp.Content{Exchange: exchange, RoutingKey: key}}
	m.Properties, _ = amqp.AppendProperties(nil, p) // its fields all have a form
	id := strconv.Itoa(m.number)
	m.Body = append([]byte(id+"\n"), bytes.Repeat([]byte{byte(m.number)}, []int{0, 10, 100, 1000}[r.IntN(4)]+200_000*(r.IntN(500)/499))...)
	v.sent[id] = m
	return m
}

// publish reports whether all of the messages were answered.
func (v *tenant) publish(ch *amqp.OutboundChannel, all ...*sentMessage) bool {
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
		m.confirmed = verdict == amqp.Confirmed
		v.mu.Unlock()
	}
	return true
}

func (v *tenant) declare(ch *amqp.OutboundChannel, name string, args amqp.Table, classic bool) {
	if !classic && v.random.IntN(2) == 0 {
		args["x-queue-type"] = "quorum"
	}
	_, err := ch.QueueDeclare(amqp.QueueDeclare{Name: name, Durable: true, Arguments: args})
	v.must(err)
	v.queues = append(v.queues, name)
}

// build makes the estate in RabbitMQ.
func (v *tenant) build(ch *amqp.OutboundChannel) {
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
	v.must(ch.ExchangeDeclare(amqp.ExchangeDeclare{Name: "hash", Type: "x-consistent-hash", Durable: true}))
	weight := 1 // RabbitMQ sorts the bindings when it restarts, and would itself give keys other queues if they came in another order
	for i := range 2 + r.IntN(3) {
		weight += r.IntN(3)
		v.declare(ch, fmt.Sprint("shard", i), amqp.Table{}, false)
		v.must(ch.QueueBind(amqp.Binding{Source: "hash", Destination: fmt.Sprint("shard", i), RoutingKey: fmt.Sprint(weight)}, false))
	}
	fill(100, v.hashed)
	v.declare(ch, "live", amqp.Table{}, false)
	for i := range 5 + r.IntN(6) {
		name, limit, count, priorities := fmt.Sprint("q", i), int32(5+r.IntN(20)), r.IntN(60), 1
		target, line := name, name
		switch (i + r.IntN(2)*r.IntN(6)) % 6 {
		case 0:
			count += 1500
			fallthrough
		case 1:
			v.declare(ch, name, amqp.Table{}, false)
			v.halved = append(v.halved, name)
		case 2:
			priorities = 4
			v.declare(ch, name, amqp.Table{"x-max-priority": int32(3)}, true)
		case 3:
			count = int(limit) + 5
			v.declare(ch, name, amqp.Table{"x-max-length": limit, "x-overflow": "reject-publish"}, false)
		case 4:
			count = int(limit)
			v.declare(ch, name, amqp.Table{"x-max-length": limit}, false)
		case 5: // a retry loop, whose messages come due before, during and after the moves
			v.declare(ch, name, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + ".retry"}, false)
			target, line = name+".retry", ""
			v.declare(ch, target, amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name, "x-message-ttl": int32(r.IntN(20_000))}, true)
			v.queues = v.queues[:len(v.queues)-1]
		}
		v.must(ch.QueueBind(amqp.Binding{Source: "amq.topic", Destination: target, RoutingKey: target + ".#"}, false))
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

func (v *tenant) hashed() *sentMessage {
	key := fmt.Sprint("key", rand.IntN(30))
	return v.message("hash", key, "", key, 0, nil)
}

// inWarren takes some messages while Warren serves. RabbitMQ's releases come without the plugin for delayed messages, so these begin here.
func (v *tenant) inWarren(ch *amqp.OutboundChannel) {
	for _, q := range v.halved {
		v.take(ch, q, 30)
	}
	v.must(ch.ExchangeDeclare(amqp.ExchangeDeclare{Name: "later", Type: "x-delayed-message", Durable: true, Arguments: amqp.Table{"x-delayed-type": "fanout"}}))
	v.must(ch.QueueBind(amqp.Binding{Source: "later", Destination: "live"}, false))
	for delay := range int32(10) {
		v.publish(ch, v.message("later", "", "live", "", 0, amqp.Table{"x-delay": 1 + 2000*delay}))
	}
}

// startLoad has a publisher and a consumer work through Warren, and reconnect. The publisher repeats what is not confirmed.
func (v *tenant) startLoad(c *cluster.Cluster) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	v.stopLoad = func() { cancel(); clients.Wait() }
	v.t.Cleanup(v.stopLoad)
	addresses := []string{c.Address(1), c.Address(2), c.Address(3)}
	client := func(step func(*amqp.OutboundChannel, bool) bool) {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if ch, err := v.dial(addresses[rand.IntN(3)]); err == nil {
					for first := true; ctx.Err() == nil && step(ch, first); first = false {
						time.Sleep(50 * time.Millisecond)
					}
					ch.Connection().Close(time.Second)
				}
			}
		})
	}
	var pending *sentMessage
	client(func(ch *amqp.OutboundChannel, _ bool) bool {
		if pending == nil || pending.confirmed {
			if pending = nil; rand.IntN(2) == 0 {
				pending = v.hashed()
			} else {
				pending = v.message("", "live", "live", "live", 0, nil)
			}
		}
		return v.publish(ch, pending)
	})
	client(func(ch *amqp.OutboundChannel, first bool) bool {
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

func (v *tenant) take(ch *amqp.OutboundChannel, queue string, most int) {
	for range most {
		d, ok, err := ch.Get(queue)
		if v.must(err); !ok {
			return
		}
		v.arrived(queue, d)
		v.must(ch.Ack(d.Tag, false))
	}
}

// withoutBrokerHeaders takes out what brokers add for deliveries, delays, dead letters and the way back.
func withoutBrokerHeaders(properties []byte) []byte {
	p := amqp.EditProperties(properties)
	for _, name := range strings.Fields("x-delivery-count x-delay x-original-exchange x-death x-first-death-queue x-first-death-reason " +
		"x-first-death-exchange x-last-death-queue x-last-death-reason x-last-death-exchange") {
		p.DeleteHeader(name)
	}
	out, _ := p.Bytes() // then they differ
	return out
}

func (v *tenant) arrived(queue string, d amqp.Received) {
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
	exchange, _ := amqp.EditProperties(d.Properties).Header("x-original-exchange")
	if m.line != "" && (d.RoutingKey != m.RoutingKey || d.Exchange != m.Exchange && exchange != m.Exchange) {
		v.t.Errorf("%s: message %s has exchange %q and key %q, want %q and %q", v.name, id, d.Exchange, d.RoutingKey, m.Exchange, m.RoutingKey)
	}
	if m.arrived {
		v.twice++
		return
	}
	if m.arrived = true; v.last == nil {
		v.last = map[string]int{}
	}
	if m.queue == "" && cmp.Or(v.last[m.line+" in"], slices.Index(v.queues, queue)+1) != slices.Index(v.queues, queue)+1 {
		v.t.Errorf("%s: %s has messages in two queues", v.name, m.line)
	}
	if m.line != "" && m.number < v.last[m.line] {
		v.t.Errorf("%s: message %s of %s comes after %d", v.name, id, m.line, v.last[m.line])
	}
	v.last[m.line], v.last[m.line+" in"] = m.number, slices.Index(v.queues, queue)+1
}

func (v *tenant) missing() (n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, m := range v.sent {
		if m.confirmed && !m.arrived {
			n++
		}
	}
	return n
}

func (v *tenant) command(verb string) []string {
	return []string{"adopt", verb, "--vhost", v.name, "--accept", "exchange-types"}
}

// interrupt begins a move, and has a fault happen when so many messages have moved.
func (v *tenant) interrupt(c *cluster.Cluster, verb string, after uint64, fault func(mover int)) {
	first := c.Shell("exec bin/warren " + strings.Join(v.command(verb), " ") + " -n " + c.Name(1))
	var said bytes.Buffer
	first.Stdout, first.Stderr = &said, &said
	v.must(first.Start())
	ended := make(chan error, 1)
	go func() { ended <- first.Wait() }()
	var now info.Adoption
	for moving := false; len(ended) == 0 && !moving; {
		var all []info.Adoption
		getJSON(v.t, c.HTTPAddress(1)+"/api/adoptions", &all)
		if i := slices.IndexFunc(all, func(a info.Adoption) bool { return a.VHost == v.name }); i >= 0 {
			now = all[i]
			moving = now.Phase == "cutting" || now.Phase == "copying" && now.Moved >= after
		}
	}
	_ = first.Process.Kill() // it may have ended
	<-ended
	v.t.Logf("%s: a kill during %s: %s, %d messages moved", v.name, verb, now.Phase, now.Moved)
	fault(c.Index(cmp.Or(now.Node, c.Name(1))))
}

func (v *tenant) move(c *cluster.Cluster, verb string) {
	var r cluster.Result
	cluster.Eventually(v.t, 4*hang, verb+" of "+v.name+" succeeds", func() bool {
		if r = c.Tool("rabbitmqctl", 1, v.command(verb)...); r.Code != 0 {
			v.t.Logf("%s: %s exits with %d:\n%s%s", v.name, verb, r.Code, r.Stdout, r.Stderr)
			time.Sleep(time.Second)
		}
		return r.Code == 0
	})
}

// TestAdoptLargeEstate moves QUEUES queues and a backlog of MESSAGES messages to Warren and back, and logs the pauses and the nodes' memory.
func TestAdoptLargeEstate(t *testing.T) {
	queues, messages := numberFromEnv("QUEUES", 3000), numberFromEnv("MESSAGES", 1_000_000)
	p := startSinglePeer(t)
	o := newTakeOver(t, 3, []string{"amqp://guest:guest@" + p.address}, []string{p.management})
	o.standBeside()
	o.c.Ctl(1, "set_policy", "ha", ".", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	v := &tenant{t: t, name: "/"}
	lengths := make([]int, queues) // a tenth of the backlog is spread over all queues, the rest is in ten
	v.with(p.address, func(ch *amqp.OutboundChannel) {
		for i := range lengths {
			_, err := ch.QueueDeclare(amqp.QueueDeclare{Name: fmt.Sprint("many", i), Durable: true})
			if lengths[i] = messages / 10 / queues; i < 10 {
				lengths[i] += (messages - lengths[i]*queues) / 10
			}
			v.must(err)
			m := amqp.Content{RoutingKey: fmt.Sprint("many", i), Properties: []byte{0x10, 0, 2}, Body: make([]byte, 1024)}
			for left := lengths[i]; left > 0; left -= 1000 {
				batch := slices.Repeat([]*sentMessage{{Content: m}}, min(left, 1000))
				if !v.publish(ch, batch...) {
					t.Fatal(ch.Err())
				}
			}
		}
	})
	for _, verb := range []string{"switch", "back"} {
		o.flows("getting ready", "short", "long")
		began, ended, peak := time.Now(), make(chan struct{}), 0
		var out []byte
		var err error
		go func() {
			defer close(ended)
			out, err = o.c.Shell("exec bin/warren adopt " + verb + " -n " + o.c.Name(1)).CombinedOutput()
		}()
		for running := true; running; {
			select {
			case <-ended:
				running = false
			case <-time.After(time.Second / 4):
				peak = max(peak, o.c.ResidentMemory(1), o.c.ResidentMemory(2), o.c.ResidentMemory(3))
			}
		}
		took := time.Since(began)
		if err != nil {
			t.Fatalf("%s: %v\n%s", verb, err, out)
		}
		pause := o.flows(verb, "short", "long")
		t.Logf("RESULT %s: %v in all, which consumers of long queues wait at most; publishers paused for %v; largest resident memory %d MiB",
			verb, took.Round(time.Second), pause.Round(10*time.Millisecond), peak>>20)
		v.with(o.c.Address(1), func(ch *amqp.OutboundChannel) {
			for i, want := range lengths {
				if q, err := ch.QueueDeclare(amqp.QueueDeclare{Name: fmt.Sprint("many", i), Passive: true}); err != nil || int(q.Messages) != want {
					t.Fatalf("after %s: %+v, %v; want %d messages", verb, q, err, want)
				}
			}
		})
	}
}

// TestAdoptWithoutStatistics: clients that are left are seen, and told from those that are passed through, in a RabbitMQ that collects nothing.
func TestAdoptWithoutStatistics(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "extra.conf")
	if err := os.WriteFile(conf, []byte("management_agent.disable_metrics_collector = true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("EXTRA_CONF", conf)
	p := startSinglePeer(t)
	o := newTakeOver(t, 1, []string{"amqp://guest:guest@" + p.address}, []string{p.management})
	o.standBeside()
	o.move("to Warren", 2000, o.forth)
	o.move("back", 2000, o.back)
}
