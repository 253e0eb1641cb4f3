package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlclark/regexp2"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/server"
	"warren/ctl/server/launch"
	"warren/ctl/server/logtail"
	"warren/dataplane/broker"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/queues/flowlimits"
	"warren/dataplane/link"
	"warren/integration/simulation/trace"
	"warren/metadata/state"
)

const (
	dataDir     = "/data"
	cookie      = "simulation"
	memoryLimit = 1 << 30
)

// The clock that limits the time of a match is one goroutine for the whole process. In a bubble it would make that
// bubble's time and end depend on the others. So it starts outside, and sleeps: no match takes virtual time.
func init() {
	regexp2.SetTimeoutCheckPeriod(1000 * time.Hour)
	first := regexp2.MustCompile("a", 0)
	first.MatchTimeout = time.Hour    // later matches need not extend the clock
	_, _ = first.MatchString("start") // it cannot time out
}

// Options of a Cluster.
type Options struct {
	Seed  uint64
	Nodes int
	Path  Path  // between machines
	Disk  Speed // of each machine
	// DiskSize is in bytes; 0: no limit.
	DiskSize int64
	// JournalFileSize bounds the files of messages, in bytes; 0: it follows from the size of the disk.
	JournalFileSize int64
	// Flow has the windows, caps and batch sizes of queues; zero: those of a real node.
	Flow flowlimits.Limits
	// Detours lets broken links take them, as they do by default. Without, a staged cut keeps its two nodes apart.
	Detours bool
	// Configure changes a node's configuration. May be nil.
	Configure func(*config.Config)
}

// Cluster is a cluster in a synctest bubble. Its methods are for one goroutine.
type Cluster struct {
	Nodes []*Node
	// witnesses are further nodes, which no client uses.
	witnesses []*Node

	t      testing.TB
	o      Options
	net    *network
	client *process // the clients' and operators' machine
	log    *journal
	all    sync.WaitGroup // every process that was ever started
	far    *Cluster       // another one on the same network; nil: there is none

	began      time.Time
	witness    witness
	situations situations
	fitness    *fitness
	outages    *outageCheck // nil: the history does not check its outages
	// gaveUpStop says that a node has ended without waiting for its goroutines. A real process takes them along, but here they need time
	// to end by themselves.
	gaveUpStop atomic.Bool
}

// Node is a machine of the cluster and its present process.
type Node struct {
	*Machine
	c    *Cluster
	conf *config.Config
	run  *run // nil: the process was stopped or killed
	// latest is the process that was started last, even if it has ended. Any goroutine may read it.
	latest atomic.Pointer[run]
	// stateMachineGate, if it is set, holds up each change of the node's metadata until the channel is closed.
	stateMachineGate atomic.Pointer[chan struct{}]

	features []string // the feature flags of the version that is installed; nil: all
	cookie   string   // if it is not that of the cluster
	// killed has a channel for each process that was killed, which is closed when the goroutines of that process have ended.
	killed []chan struct{}
}

// run is a process of a node.
type run struct {
	p       *process
	started time.Time
	ctx     context.Context // ends when the process is told to stop
	stop    context.CancelFunc
	done    chan struct{}
	err     error // once done is closed
}

// New makes the machines of a cluster; no node runs yet. The test must be in a bubble. What runs at its end is killed.
func New(t testing.TB, o Options) *Cluster {
	rng := rand.New(rand.NewPCG(o.Seed, 0x77617272656e))
	c := &Cluster{t: recording.watch(t), o: o, net: newNetwork(rng, o.Path), log: newJournal(t)}
	c.client = c.net.machine("client", newDisk(rng, Speed{})).start()
	c.build("n", rng)
	t.Cleanup(c.close)
	return c
}

// farLatency keeps messages under way between two clusters for long enough that faults meet them.
const farLatency = 15 * time.Millisecond

// addFar starts another cluster on the same network, with the machines f1, f2 and so on.
func (c *Cluster) addFar(nodes int) *Cluster {
	c.far = &Cluster{t: c.t, o: c.o, net: c.net, log: c.log, client: c.client}
	c.far.o.Nodes = nodes
	c.far.build("f", rand.New(rand.NewPCG(c.o.Seed, 0x666172)))
	for _, n := range c.far.Nodes {
		for _, near := range c.Nodes {
			c.net.set(near.Machine.Name, n.Machine.Name, func(p *Path) { p.Latency = farLatency })
			c.net.set(n.Machine.Name, near.Machine.Name, func(p *Path) { p.Latency = farLatency })
		}
		n.Start()
	}
	return c.far
}

// build makes the machines, whose names have a prefix and a number.
func (c *Cluster) build(prefix string, rng *rand.Rand) {
	o := c.o
	c.began, c.witness.situations, c.fitness = time.Now(), &c.situations, newFitness()
	var peers []config.Peer
	for i := range o.Nodes {
		peers = append(peers, config.Peer{Node: fmt.Sprintf("rabbit@%s%d", prefix, i+1), Address: fmt.Sprintf("%s%d:25672", prefix, i+1)})
	}
	for i := range o.Nodes {
		conf := config.Default()
		conf.MemoryLimit = config.Limit{Absolute: memoryLimit, Total: 16 * memoryLimit} // or it asks the real machine
		conf.Peers, conf.LoopbackUsers = peers, nil
		conf.Replication.DirectLinksOnly = !o.Detours
		conf.STOMP.Listeners = []config.Listener{{Port: stompPort}}
		conf.MQTT.Listeners = []config.Listener{{Port: mqttPort}}
		if o.Configure != nil {
			o.Configure(conf)
		}
		c.Nodes = append(c.Nodes, &Node{Machine: c.net.machine(fmt.Sprint(prefix, i+1), newDisk(fork(rng), o.Disk)), c: c, conf: conf})
		c.Nodes[i].disk.mem.Limit(o.DiskSize)
	}
}

func (c *Cluster) close() {
	clusters := []*Cluster{c}
	if c.far != nil {
		clusters = append(clusters, c.far)
	}
	for _, each := range clusters {
		for _, n := range slices.Concat(each.Nodes, each.witnesses) {
			if n.run != nil {
				n.Kill()
			}
		}
	}
	c.client.kill(true)
	for _, each := range clusters {
		each.all.Wait()
		if each.gaveUpStop.Load() {
			time.Sleep(stopping)
		}
	}
	if c.t.Failed() && recording == nil {
		c.t.Logf("log of the nodes:\n%s", c.log.text())
	}
}

// age returns how long after the cluster's creation a moment is. The trace gives its times in the same way.
func (c *Cluster) age(moment time.Time) time.Duration { return moment.Sub(c.began) }

// side is this cluster, or the far one.
func (c *Cluster) side(far bool) *Cluster {
	if far {
		return c.far
	}
	return c
}

// Name is the node's full name.
func (n *Node) Name() string { return "rabbit@" + n.Machine.Name }

// Start starts the node's process on a machine that is on.
func (n *Node) Start() {
	if n.run != nil {
		n.c.t.Fatalf("%s runs already", n.Name())
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &run{p: n.Machine.start(), started: time.Now(), ctx: ctx, stop: cancel, done: make(chan struct{})}
	n.run = r
	n.latest.Store(r)
	tail := logtail.New(voice{r.p, n.Name(), n.c.log})
	level := new(slog.LevelVar)
	cfg := launch.Config{
		Node: n.Name(), DataDir: dataDir, Config: n.conf, Cookie: []byte(cmp.Or(n.cookie, cookie)), Version: "simulation",
		Machine: r.p, Features: n.features, Observe: n.observe, JournalFileSize: n.c.o.JournalFileSize, Flow: n.c.o.Flow,
		Log: slog.New(slog.NewTextHandler(tail, &slog.HandlerOptions{Level: level})), LogLevel: level, LogTail: tail,
	}
	n.c.all.Go(func() {
		defer close(r.done)
		r.err = server.Run(ctx, cfg)
		if r.err != nil && ctx.Err() == nil && r.p.alive() { // a kill comes before its context ends
			n.c.Note(fmt.Sprintf("%s has ended by itself: %v", n.Name(), r.err))
		}
		if errors.Is(r.err, broker.ErrStuck) {
			n.c.gaveUpStop.Store(true)
		}
		r.p.kill(true) // its connections end with it
	})
}

// observe receives the changes of the node's metadata, on the goroutine of its state machine.
func (n *Node) observe(index uint64, changes []state.Change) {
	n.c.outages.observe(index, changes) // first, since it asks the witness about the time before this entry
	n.c.witness.observe(index, changes)
	if gate := n.stateMachineGate.Load(); gate != nil {
		<-*gate
	}
}

// stopping is how long a node may take to stop, whatever is broken.
const stopping = 2 * time.Minute

// Stop stops the node in good order, as SIGTERM does, and returns what it ended with.
func (n *Node) Stop() error {
	r := n.run
	n.run = nil
	r.stop()
	select {
	case <-r.done:
	case <-time.After(stopping):
		var stacks strings.Builder // a history keeps only the log lines of its nodes
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		n.c.t.Errorf("%s does not stop within %s\n%s", n.Name(), stopping, &stacks)
		r.p.kill(true)
		<-r.done
	}
	return r.err
}

// Kill kills the process, as SIGKILL does.
func (n *Node) Kill() {
	n.end(func(r *run) { r.p.kill(true) })
}

// end takes the process out of the world before its goroutines are told to end, so that nobody notices how they do.
func (n *Node) end(kill func(*run)) {
	r := n.run
	n.run = nil
	kill(r)
	r.stop()
	n.killed = append(n.killed, r.done)
}

// PowerOff cuts the machine's power: what its disk had not synced may be gone.
func (n *Node) PowerOff() {
	n.end(func(*run) { n.powerOff() })
}

// PowerOn starts the machine and the node.
func (n *Node) PowerOn() {
	n.powerOn()
	n.Start()
}

// Dial connects a client to the node. The caller closes the connection.
func (n *Node) Dial() (*rabbit.Connection, error) { return n.dialWith(nil) }

func (n *Node) dialWith(properties rabbit.Table) (*rabbit.Connection, error) {
	return n.dialInto("/", properties)
}

func (n *Node) dialInto(vhost string, properties rabbit.Table) (*rabbit.Connection, error) {
	return rabbit.DialConfig(fmt.Sprintf("amqp://guest:guest@%s:5672/", n.Machine.Name), rabbit.Config{
		Heartbeat: 10 * time.Second, Locale: "en_US", Properties: properties, Vhost: vhost,
		Dial: func(network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			conn, err := n.c.client.Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return conn, conn.SetDeadline(time.Now().Add(10 * time.Second)) // for the handshake, as the client's own dialer does
		},
	})
}

// Connect is Dial for a node that serves soon.
func (n *Node) Connect() (conn *rabbit.Connection) {
	n.c.t.Helper()
	n.c.Eventually(10*time.Second, n.Name()+" serves clients", func() bool {
		var err error
		conn, err = n.Dial()
		return err == nil
	})
	return conn
}

// Ask runs an operator's request on the node, as rabbitmqctl does.
func (n *Node) Ask(do func(context.Context, admin.Node) error) error {
	return n.askWithin(30*time.Second, do)
}

func (n *Node) askWithin(limit time.Duration, do func(context.Context, admin.Node) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	conn, err := outsider{n.c.client}.Dial(ctx, n.Machine.Name+":25672", link.ProtoAdmin)
	if err != nil {
		return err
	}
	client := admin.NewClient(conn)
	defer client.Close()
	return do(ctx, client)
}

// Eventually waits until ok, at most for the time given.
func (c *Cluster) Eventually(limit time.Duration, what string, ok func() bool) {
	c.t.Helper()
	c.await(limit, what, func() error {
		if !ok() {
			return errors.New("it does not hold")
		}
		return nil
	})
}

// await is Eventually for a condition that says what it lacks. It looks less often as time goes by.
func (c *Cluster) await(limit time.Duration, what string, lacks func() error) {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(min(50*time.Millisecond+time.Since(began)/4, time.Second)) {
		err := lacks()
		if err == nil {
			return
		}
		if time.Since(began) > limit {
			c.timedOut(limit, what, err)
		}
	}
}

// timedOut ends the test because a condition has not come true within its time limit.
func (c *Cluster) timedOut(limit time.Duration, what string, lacking error) {
	c.t.Helper()
	_ = pprof.Lookup("goroutine").WriteTo(c.log.live, 1)
	c.t.Fatalf("not within %s: %s: %v", limit, what, lacking)
}

// voice is the log of a process: one that was killed is silent.
type voice struct {
	p    *process
	node string
	to   io.Writer
}

// Write implements io.Writer.
func (v voice) Write(b []byte) (int, error) {
	if isDone(v.p.end) {
		return len(b), nil
	}
	if recording != nil {
		_, afterTime, _ := strings.Cut(strings.TrimSpace(string(b)), " ")
		recording.add(trace.Log, v.node, afterTime)
	}
	return v.to.Write(b)
}

// journal keeps the end of what all nodes log.
type journal struct {
	live    io.Writer     // gets it as it comes; for histories that never end
	written chan struct{} // wakes whoever waits for the next line

	mu       sync.Mutex
	old, new bytes.Buffer
}

const journalBytes = 8 << 20

func newJournal(t testing.TB) *journal {
	j := &journal{live: io.Discard, written: make(chan struct{}, 1)}
	if path := os.Getenv("LOG"); path != "" {
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		j.live = f
	}
	return j
}

// Write implements io.Writer.
func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.new.Len() > journalBytes {
		j.old, j.new = j.new, bytes.Buffer{}
	}
	wake(j.written)
	_, _ = j.live.Write(b)
	return j.new.Write(b)
}

func (j *journal) text() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.old.String() + j.new.String()
}

// Note writes a line of the test's own into the log.
func (c *Cluster) Note(text string) {
	recording.add(trace.Note, "", text)
	c.note(text)
}

// noteFault is Note for the beginning or the end of a fault.
func (n *Node) noteFault(kind trace.Kind, fault string) {
	recording.add(kind, n.Name(), fault)
	n.c.note(fmt.Sprintf("%s %s: %s", kind, fault, n.Name()))
}

func (c *Cluster) note(text string) {
	fmt.Fprintf(c.log, "time=%s ---- %s\n", time.Now().Format("2006-01-02T15:04:05.000Z"), text)
}
