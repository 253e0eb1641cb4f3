package command

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"warren/bench/load"
	"warren/bench/load/ledger"
	"warren/bench/measure"
	"warren/bench/proc"
)

// options are the flags of all measurements. Where RabbitMQ's PerfTest has a flag, it has PerfTest's name.
type options struct {
	measurement string

	p          measure.Params
	flag       string // -f
	seconds    float64
	warmup     float64
	idle       float64
	runs       int
	depths     ints
	sizes      ints
	batches    ints
	bodies     ints
	strategies words
	victims    words
	peerRuns   int
	kinds      words
	peers      words
	uris       words // a cluster that runs already
	ctl        string
	pids       ints
	binary     string
	dir        string
	portOffset int
	script     string // starts the peer, which is the broker that Warren is compared with
	peerDir    string
	basePort   int
	nodes      int
	jsonFile   string
	pictures   string
	keep       bool
	noWarren   bool
	client     string
	chain      bool
	fillOnce   bool
	inputs     []string
	loads      []measure.Load
}

// ownClient is the name of [load.Wire] on the command line.
const ownClient = "own"

var errUsage = errors.New("wrong usage")

// usage lists the measurements.
var usage = `usage: warren-bench MEASUREMENT [flags]

  throughput   publish as fast as the confirm window allows
  latency      publish at a fixed rate (--rate), or one message at a time (--rate 0 -c 1)
  failover     kill (--failure kill), stop (stop) or suspend (partition) the master's node under load, or suspend a mirror's
  sync         synchronise a queue's mirrors under load
  rolling      stop and start every node in turn under load
  start        time a lone node from the start of its process to its first confirm
  everyday     connect, declare, subscribe, poll, … with the public client; takes names of loads
  growth       measure clusters with more and more queues, connections, …, and print a page; takes names of curves
  chain        measure bare processes that pass messages on, sync them and acknowledge: what is possible on this machine
  ring         measure the ring alone, without AMQP and storage; takes a pattern of benchmark names
  report       print tables and draw pictures from JSON files
  suite        run a set of these, and write a page with all results (short, or --full)

-h after a measurement lists its flags.
`

// words and ints are flags that hold lists: repeat the flag, or separate the values by commas.
type words []string

func (w *words) String() string { return strings.Join(*w, ",") }
func (w *words) Set(s string) error {
	*w = append(*w, strings.Split(s, ",")...)
	return nil
}

type ints []int

func (n *ints) String() string { return strings.Trim(fmt.Sprint([]int(*n)), "[]") }
func (n *ints) Set(s string) error {
	for _, f := range strings.Split(s, ",") {
		var v int
		scale := 1
		if k, ok := strings.CutSuffix(f, "k"); ok {
			f, scale = k, 1000
		}
		if _, err := fmt.Sscanf(f+"\n", "%d\n", &v); err != nil {
			return fmt.Errorf("%q is not a number", f)
		}
		*n = append(*n, v*scale)
	}
	return nil
}

func (o *options) set(stderr io.Writer) *flag.FlagSet {
	fs := flag.NewFlagSet("warren-bench "+o.measurement, flag.ContinueOnError)
	fs.SetOutput(stderr)
	p := &o.p
	fs.IntVar(&p.Publishers, "x", 1, "producers of each queue")
	fs.IntVar(&p.Consumers, "y", 1, "consumers of each queue")
	fs.IntVar(&p.Window, "c", o.window(), "largest number of unconfirmed messages per producer (confirms are always on)")
	fs.IntVar(&p.Prefetch, "q", 0, "consumer prefetch; 0: no limit")
	fs.IntVar(&p.AckEvery, "A", 1, "deliveries per acknowledgement")
	fs.IntVar(&p.Size, "s", 1024, fmt.Sprintf("message size in bytes, at least %d", ledger.HeadSize))
	fs.Float64Var(&p.Rate, "rate", o.rate(), "messages per second of each producer; 0: as fast as the window allows")
	fs.Float64Var(&p.Rate, "r", o.rate(), "short for --rate")
	fs.Float64Var(&o.seconds, "z", 10, "seconds to measure")
	fs.Float64Var(&o.warmup, "warmup", 3, "seconds of the same load before measuring")
	fs.StringVar(&o.flag, "f", "persistent", "message flag: persistent or transient")
	fs.IntVar(&p.Queues, "queues", 1, "queues, spread over the nodes, each with -x producers and -y consumers")
	fs.StringVar(&p.Connect, "connect", measure.ConnectMaster, "where clients connect: master (the queue's node), other, or split (publishers to master, consumers to other)")
	fs.StringVar(&o.client, "client", ownClient, "the AMQP client: own (gathers publishes and acknowledgements into few writes) or amqp091 (the public Go client)")
	fs.BoolVar(&p.TLS, "tls", false, "throughput, latency: the clients use TLS (needs --client amqp091)")
	fs.BoolVar(&p.PlainLinks, "plain-links", false, "do not encrypt the links between Warren's nodes; RabbitMQ's links are never encrypted")
	fs.BoolVar(&o.chain, "chain", false, "throughput, latency: the bare chain takes its turn, too")
	fs.Float64Var(&o.idle, "idle", 15, "seconds without a delivery after which a message counts as lost")
	fs.StringVar(&p.Failure, "failure", measure.FailKill,
		"failover: kill, stop or partition (SIGSTOP) of the master's node; only-mirror (SIGKILL of the mirror's node under exactly 2); "+
			"or, for -z seconds, silent-mirror (SIGSTOP of a mirror's node) or broken-link (between the master's node and the clients'; needs root)")
	fs.Var(&o.victims, "victim", "failover: the role of the failing node in Warren's Raft group, a list of leader and follower")
	fs.Var(&o.sizes, "sizes", "growth: the sizes of each curve, an ascending list (default: the curve's own)")
	fs.Var(&o.depths, "depth", "sync: messages in the queue, a list (default 100k)")
	fs.Var(&o.bodies, "bodies", "sync: message sizes, a list (default -s)")
	fs.Var(&o.batches, "batch-size", "sync: ha-sync-batch-size, a list; 0: the broker's default")
	fs.Var(&o.strategies, "strategy", "sync: Warren's strategies, a list of online, blocking and delta (a mirror returns)")
	fs.Float64Var(&p.SideRate, "side-rate", 200, "sync: messages per second published and consumed meanwhile")
	fs.BoolVar(&p.Prove, "prove", true, "sync: kill the master afterwards and count the messages of the promoted mirror")
	fs.BoolVar(&o.fillOnce, "fill-once", false, "sync: all runs and strategies use one queue, whose messages are counted at the end")
	o.setClusters(fs)
	fs.IntVar(&o.runs, "runs", 1, "runs of each measurement; clusters take turns")
	fs.IntVar(&o.peerRuns, "peer-runs", 0, "runs of the other broker, if fewer")
	fs.StringVar(&o.jsonFile, "json", "", "append the results to this `file`, one JSON object per line")
	fs.StringVar(&o.pictures, "pictures", "", "draw SVG pictures into this `directory`")
	return fs
}

func (o *options) setClusters(fs *flag.FlagSet) {
	fs.Var(&o.peers, "peer", "also measure these brokers, which the peer script starts: a list of rabbitmq (3.13.7) and rabbitmq4 (4.2.5)")
	fs.BoolVar(&o.noWarren, "no-warren", false, "do not measure Warren")
	fs.Var(&o.kinds, "kinds", "kinds of queues, a list of mirrored, mirrored.v1 (RabbitMQ's queue version 1), "+
		"mirrored-consumed (Warren's confirm-when: stored-or-consumed), quorum, plain "+
		"(default mirrored and quorum); rabbitmq4 has quorum for mirrored")
	fs.Var(&o.uris, "uris", "measure the cluster at these amqp:// URIs instead of starting one")
	fs.Var(&o.uris, "H", "short for --uris")
	fs.StringVar(&o.ctl, "ctl", "", "with --uris: the rabbitmqctl `command` of that cluster")
	fs.Var(&o.pids, "pids", "with --uris: process IDs of the nodes, to measure CPU and memory")
	fs.StringVar(&o.binary, "warren", "bin/warren", "Warren's binary")
	fs.StringVar(&o.dir, "dir", ".warren/bench", "directory of Warren's cluster")
	fs.IntVar(&o.portOffset, "port-offset", 300, "added to Warren's default ports")
	fs.StringVar(&o.script, "peer-script", "", "the script that starts the peer (default rabbitmq-cluster in $WARREN_PEERS, or in bench/peer)")
	fs.StringVar(&o.peerDir, "peer-dir", ".warren/bench-rabbitmq", "directory of the peer's cluster")
	fs.IntVar(&o.basePort, "peer-base-port", 21500, "the peers use the 300 ports after this one")
	fs.IntVar(&o.nodes, "nodes", 3, "nodes of each cluster")
	fs.BoolVar(&o.keep, "keep", false, "leave the clusters running")
}

func (o *options) window() int {
	if o.measurement == "latency" {
		return 10000
	}
	return 1000
}

func (o *options) rate() float64 {
	if o.measurement == "latency" || o.measurement == "failover" || o.measurement == "rolling" {
		return 2000
	}
	return 0
}

// parse reads the flags of a measurement.
func parse(measurement string, args []string, stderr io.Writer) (*options, error) {
	o := &options{measurement: measurement}
	fs := o.set(stderr)
	if err := fs.Parse(args); err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	o.inputs = fs.Args()
	o.p.Persistent = o.flag == "persistent"
	if o.client != ownClient {
		o.p.Library = load.Library(o.client)
	}
	o.p.Warmup, o.p.Duration, o.p.Idle = seconds(o.warmup), seconds(o.seconds), seconds(o.idle)
	if len(o.depths) == 0 {
		o.depths = ints{100_000}
	}
	if len(o.batches) == 0 {
		o.batches = ints{0}
	}
	if len(o.bodies) == 0 {
		o.bodies = ints{o.p.Size}
	}
	if len(o.strategies) == 0 {
		o.strategies = words{measure.StrategyDefault}
	}
	if len(o.victims) == 0 {
		o.victims = words{measure.VictimAny}
	}
	if o.peerRuns == 0 {
		o.peerRuns = o.runs
	}
	if measurement == "everyday" {
		var err error
		if o.loads, err = everydayLoads(o.inputs); err != nil {
			return nil, err
		}
	}
	return o, o.check()
}

// Valid values of lists.
var (
	connects   = []string{measure.ConnectMaster, measure.ConnectOther, measure.ConnectSplit}
	failures   = []string{measure.FailKill, measure.FailStop, measure.FailPartition, measure.FailSilentMirror, measure.FailOnlyMirror, measure.FailLink}
	victims    = []string{measure.VictimAny, measure.VictimLeader, measure.VictimFollower}
	strategies = []string{measure.StrategyDefault, measure.StrategyOnline, measure.StrategyBlocking, measure.StrategyDelta}
)

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (o *options) check() error {
	p := o.p
	for _, c := range []struct {
		ok   bool
		what string
	}{
		{p.Publishers >= 1, "-x must be at least 1"},
		{p.Consumers >= 1 || o.measurement == "throughput" && p.Consumers == 0, "-y must be at least 1"},
		{p.Window >= 1 && p.Window <= 1<<20, "-c must be from 1 to 1048576"},
		{p.Prefetch >= 0 && p.Prefetch <= 65535, "-q must be from 0 to 65535"},
		{p.AckEvery >= 1 && (p.Prefetch == 0 || p.AckEvery <= p.Prefetch), "-A must be at least 1 and at most -q"},
		{p.Size >= ledger.HeadSize && p.Size <= 64<<20, fmt.Sprintf("-s must be from %d to 64 MiB", ledger.HeadSize)},
		{p.Rate >= 0, "--rate must not be negative"},
		{p.Duration > 0, "-z must be more than 0"},
		{p.Queues >= 1 && p.Queues <= 1000, "--queues must be from 1 to 1000"},
		{o.flag == "persistent" || o.flag == "transient", "-f must be persistent or transient"},
		{slices.Contains(connects, p.Connect), "--connect must be master, other or split"},
		{slices.Contains(failures, p.Failure), "--failure must be kill, stop, partition, silent-mirror, only-mirror or broken-link"},
		{o.client == ownClient || p.Library == load.AMQP091, "--client must be own or amqp091"},
		{!o.chain || (o.measurement == "throughput" || o.measurement == "latency") && p.Queues == 1 && p.Publishers == 1,
			"--chain applies only to throughput and latency, with one queue and one producer"},
		{!p.TLS || o.measurement == "throughput" || o.measurement == "latency", "--tls applies only to throughput and latency"},
		{!p.TLS || p.Library == load.AMQP091, "--tls needs --client amqp091"},
		{len(o.uris) == 0 || (!p.TLS && !p.PlainLinks), "--tls and --plain-links do not apply to --uris; name amqps:// URIs for TLS"},
		{!o.fillOnce || o.measurement == "sync", "--fill-once applies only to sync"},
		{!slices.ContainsFunc(o.victims, func(v string) bool { return !slices.Contains(victims, v) }), "--victim must be a list of leader and follower"},
		{!slices.ContainsFunc(o.strategies, func(s string) bool { return !slices.Contains(strategies, s) }), "--strategy must be a list of online, blocking and delta"},
		{o.peerRuns >= 0 && o.peerRuns <= o.runs, "--peer-runs must be from 1 to --runs"},
		{p.SideRate > 0, "--side-rate must be more than 0"},
		{o.runs >= 1, "--runs must be at least 1"},
		{o.nodes >= 1, "--nodes must be at least 1"},
		{p.AckEvery == 1 || o.measurement == "throughput", "-A applies only to throughput"},
		{len(o.inputs) == 0 || slices.Contains([]string{"report", "ring", "growth", "everyday"}, o.measurement), "this measurement takes only flags"},
	} {
		if !c.ok {
			return fmt.Errorf("%w: %s", errUsage, c.what)
		}
	}
	return nil
}

// machine describes this machine.
func machine() string { return proc.Hardware() }
