package measure

import (
	"time"

	"warren/bench/load"
	"warren/bench/load/hist"
	"warren/bench/load/ledger"
	"warren/bench/peer"
	"warren/bench/proc"
)

// Kind is the type of queue that is measured.
type Kind string

// Kinds of queues.
const (
	Plain    Kind = "plain"    // classic, on one node
	Mirrored Kind = "mirrored" // classic, a copy on every node (ha-mode all)
	Quorum   Kind = "quorum"   // a quorum queue with a member on every node
	// MirroredV1 is Mirrored with version 1 of RabbitMQ's storage, the default of 3.13, which syncs before it confirms. The other classic
	// kinds have version 2, which does not. The name begins with that of Mirrored, so that the same policy matches its queues.
	MirroredV1 Kind = "mirrored.v1"
	// MirroredConsumed is Mirrored with Warren's policy key confirm-when: stored-or-consumed. The other kinds have the default, stored.
	MirroredConsumed Kind = "mirrored-consumed"
)

// hasMirrors reports whether queues of the kind are classic mirrored queues.
func (k Kind) hasMirrors() bool { return k == Mirrored || k == MirroredV1 || k == MirroredConsumed }

// Target is a cluster and the kind of queue to measure there.
type Target struct {
	Cluster peer.Cluster
	Kind    Kind
	// ListLimit is how long the broker's list of queues may take to show a finished synchronisation. 0 means 10 minutes.
	ListLimit time.Duration
	// Dir is a directory on the disk that the nodes use; empty if that is not known.
	Dir string
}

// watch measures the processes of all nodes until Stop.
func (t Target) watch() (*proc.Watcher, error) {
	pids, err := t.Cluster.PIDs()
	if err != nil {
		return nil, err
	}
	return proc.Watch(pids)
}

func (t Target) listLimit() time.Duration {
	if t.ListLimit == 0 {
		return 10 * time.Minute
	}
	return t.ListLimit
}

// The values of Params.Connect, which say to which node clients connect.
const (
	ConnectMaster = "master" // to the node that the queue was declared on
	ConnectOther  = "other"  // to the node after it
	ConnectSplit  = "split"  // publishers as ConnectMaster, consumers as ConnectOther
)

// Params are a measurement's parameters. The names in JSON follow the flags of the command line. A comment that begins with "sync" or
// "failover" marks a field that only this measurement uses.
type Params struct {
	Publishers int           `json:"x"` // for each queue
	Consumers  int           `json:"y"` // for each queue
	Queues     int           `json:"queues"`
	Window     int           `json:"c"`
	Prefetch   int           `json:"q"`
	AckEvery   int           `json:"A"`
	Size       int           `json:"s"`
	Rate       float64       `json:"rate,omitempty"` // of each publisher
	Persistent bool          `json:"persistent"`
	Connect    string        `json:"connect"`
	Library    load.Library  `json:"client,omitempty"`
	TLS        bool          `json:"tls,omitempty"`         // the clients use TLS
	PlainLinks bool          `json:"plain_links,omitempty"` // the links between Warren's nodes are not encrypted
	Warmup     time.Duration `json:"warmup_ns"`
	Duration   time.Duration `json:"duration_ns"`
	// Idle is how long no new message may arrive before the missing ones count as lost.
	Idle time.Duration `json:"-"`

	Load string `json:"load,omitempty"` // name of the everyday load

	Failure string `json:"failure,omitempty"` // failover: kill, stop, partition, silent-mirror, only-mirror or broken-link
	Victim  string `json:"victim,omitempty"`  // failover: leader or follower of the metadata's Raft group; empty: any

	Depth     int     `json:"depth,omitempty"`      // sync: messages in the queue
	BatchSize int     `json:"batch_size,omitempty"` // sync: ha-sync-batch-size; 0 is the broker's default
	Strategy  string  `json:"strategy,omitempty"`   // sync: one of the Strategy constants
	SideRate  float64 `json:"side_rate,omitempty"`  // sync: rate of each publisher and consumer that runs meanwhile
	Prove     bool    `json:"prove,omitempty"`      // sync: kill the master and count what the mirror has
}

// tail is how long the load keeps running before and after the measured event.
func (p Params) tail() time.Duration { return min(time.Second, p.Duration) }

// Latency is a distribution, in milliseconds.
type Latency struct {
	N    uint64  `json:"n"`
	P50  float64 `json:"p50_ms"`
	P99  float64 `json:"p99_ms"`
	P999 float64 `json:"p999_ms"`
	Max  float64 `json:"max_ms"`
}

func latency(h *hist.Hist) Latency {
	return Latency{N: h.Count(), P50: ms(h.Quantile(0.5)), P99: ms(h.Quantile(0.99)), P999: ms(h.Quantile(0.999)), Max: ms(h.Max())}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// Point is the worst latency of a slice of time.
type Point struct {
	At float64 `json:"at_s"`
	MS float64 `json:"ms"`
}

func points(s *hist.Series) []Point {
	var out []Point
	for _, p := range s.Points() {
		out = append(out, Point{At: p.At.Seconds(), MS: ms(p.Worst)})
	}
	return out
}

// Result is what one run of a measurement found.
type Result struct {
	Measurement string    `json:"measurement"`
	Peer        string    `json:"peer"`
	Version     string    `json:"version"`
	Queue       Kind      `json:"queue"`
	Run         int       `json:"run"`
	Start       time.Time `json:"start"`
	Command     string    `json:"command,omitempty"`
	Machine     string    `json:"machine,omitempty"`
	Params      Params    `json:"params"`

	Seconds         float64       `json:"seconds"`
	Counts          ledger.Counts `json:"counts"` // of the whole run, warming up included
	ConfirmedPerSec float64       `json:"confirmed_per_s"`
	DeliveredPerSec float64       `json:"delivered_per_s"`
	Confirm         Latency       `json:"confirm"`
	EndToEnd        Latency       `json:"end_to_end"`

	// GeneratorLate is the longest time by which a publisher fell behind its schedule through its own slowness. It is included in the
	// latencies.
	GeneratorLate float64 `json:"generator_late_ms,omitempty"`

	NodeCPU   []float64 `json:"node_cpu_us_per_msg,omitempty"` // of each node, per confirmed message
	CPU       float64   `json:"cpu_us_per_msg,omitempty"`      // of all nodes
	ClientCPU float64   `json:"client_cpu_us_per_msg"`
	NodeMB    []float64 `json:"node_peak_mb,omitempty"`
	MB        float64   `json:"peak_mb,omitempty"`

	// DiskWrites and DiskFlushes are the disk's operations per confirmed message and node. They are valid only if DiskCounted is set.
	DiskCounted bool    `json:"disk_counted,omitempty"`
	DiskWrites  float64 `json:"disk_writes_per_msg,omitempty"`
	DiskFlushes float64 `json:"disk_flushes_per_msg,omitempty"`

	Activity *Activity `json:"activity,omitempty"` // nil if the kernel does not count it
	Failover *Failover `json:"failover,omitempty"`
	Sync     *Sync     `json:"sync,omitempty"`
	Everyday *Everyday `json:"everyday,omitempty"`
	Ring     *Ring     `json:"ring,omitempty"`

	ConfirmSeries []Point `json:"confirm_series,omitempty"`
	DeliverSeries []Point `json:"deliver_series,omitempty"`
}

// Activity counts the system calls and context switches of all nodes, per confirmed message.
type Activity struct {
	Writes   float64 `json:"writes"`
	Reads    float64 `json:"reads"`
	Switches float64 `json:"context_switches"`
}

// Ring is the result of one Go benchmark of the replication ring, without AMQP and storage.
type Ring struct {
	Name    string             `json:"name"`
	Figures map[string]float64 `json:"figures"` // by unit
}

// Failover holds the effects of an injected failure on the clients.
type Failover struct {
	Failure       string  `json:"failure"`
	Led           bool    `json:"led"`               // the failed node was also the leader of the metadata's Raft group
	FirstConfirm  float64 `json:"first_confirm_ms"`  // from the failure to the first confirm of a message that was due after it
	FirstDelivery float64 `json:"first_delivery_ms"` // the same for deliveries
	Lost          uint64  `json:"lost"`
	Doubled       uint64  `json:"doubled"` // deliveries of a message that had been delivered before
	Unmarked      uint64  `json:"doubled_without_redelivered"`
	Reconnects    int     `json:"reconnects"`
}

// countDisk begins to count the operations of the disk that holds dir. The returned function writes them into r.
func (r *Result) countDisk(dir string, nodes int) (end func(confirmed uint64)) {
	before, err := proc.Disk(dir)
	return func(confirmed uint64) {
		if after, afterErr := proc.Disk(dir); err == nil && afterErr == nil && confirmed > 0 {
			r.DiskCounted = true
			n := float64(confirmed) * float64(nodes)
			r.DiskWrites, r.DiskFlushes = float64(after.Writes-before.Writes)/n, float64(after.Flushes-before.Flushes)/n
		}
	}
}

// countActivity is countDisk for the nodes' system calls and context switches.
func (r *Result) countActivity(t Target) (end func(confirmed uint64)) {
	pids, _ := t.Cluster.PIDs() // Target.watch reports the error
	before, err := proc.ActivityOf(pids)
	return func(confirmed uint64) {
		if after, afterErr := proc.ActivityOf(pids); err == nil && afterErr == nil && confirmed > 0 && len(pids) > 0 {
			per := func(before, after uint64) float64 { return (float64(after) - float64(before)) / float64(confirmed) }
			r.Activity = &Activity{per(before.Writes, after.Writes), per(before.Reads, after.Reads), per(before.Switches, after.Switches)}
		}
	}
}

// use records the CPU time per confirmed message and the peak memory.
func (r *Result) use(u proc.Usage, client time.Duration, confirmed uint64) {
	per := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(max(confirmed, 1)) }
	for i, c := range u.CPU {
		r.NodeCPU = append(r.NodeCPU, per(c))
		r.NodeMB = append(r.NodeMB, float64(u.PeakRSS[i])/1e6)
	}
	r.CPU, r.ClientCPU, r.MB = per(u.Total()), per(client), float64(u.SumPeak)/1e6
}
