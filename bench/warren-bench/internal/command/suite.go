package command

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"

	"warren/bench/measure"
	"warren/bench/peer"
	"warren/bench/report"
)

// ordinary are the flags of the short set: a public client library, and one kind of replicated queue on each broker.
const ordinary = " --client amqp091 --kinds mirrored --runs 3 --warmup 1"

// loads adds flags that connect publishers to the master's node, and consumers to another.
const loads = ordinary + " --connect split"

// shortSet lists the command lines that `make bench` measures. Lines that need fewer clusters come later, since a cluster that is not
// needed is stopped. The rates that the README quotes run for 20 s, since a few seconds show a broker's buffers rather than its pace. `make
// bench-rates` selects those lines by their duration.
var shortSet = []string{
	"throughput -q 500 -z 20 --chain" + loads,
	"throughput -c 100 -q 500 -z 20" + loads,
	"throughput -q 500 -z 20 --tls" + loads,
	"throughput --queues 100 -c 1 -q 500 -z 20" + loads,
	"throughput -q 10 -z 2" + loads,
	"throughput -s 10240 -q 500 -z 2 --chain" + loads,
	"throughput -s 10240 -c 100 -q 500 -z 2" + loads,
	"throughput -s 1048576 -c 50 -q 50 -z 20 --chain" + loads,
	"throughput -s 1048576 -c 5 -q 50 -z 20" + loads,
	"throughput -s 1048576 -c 5 -q 50 -z 20 --plain-links" + loads,
	"latency -c 1 --rate 0 -q 500 -z 20 --chain" + loads,
	// These run without the bare chain, because a virtual disk discards the chain's large files a second later, and the next run would show
	// that pause.
	"latency --rate 100 -q 500 -z 5" + loads,
	"latency --rate 500 -q 500 -z 3" + loads,
	"latency --rate 1000 -q 500 -z 3" + loads,
	"everyday --kinds mirrored --runs 3 --warmup 0.3 -z 1.2",
	"everyday --kinds mirrored --runs 3 --warmup 1 -z 20 subscribe-alone",
	"failover --failure silent-mirror --victim follower,leader --rate 500 -z 2" + ordinary,
	"failover --victim follower,leader -z 1" + ordinary,
	"failover --failure broken-link --victim follower --rate 100 -z 12" + ordinary,
	"sync --depth 10k --strategy online,blocking,delta --fill-once" + ordinary,
	"sync --depth 300k --strategy online,blocking,delta --fill-once --no-peer" + ordinary, // RabbitMQ would need minutes for each run
	"failover --failure partition -z 1 --no-peer" + ordinary,
	"failover --failure only-mirror --victim follower,leader --rate 500 -z 1 --no-peer" + ordinary, // RabbitMQ confirms on one disk
}

// fullSet adds measurements that take long, and those with the benchmark's own client.
var fullSet = append(slices.Clone(shortSet),
	"throughput -q 500 --connect other -z 3"+ordinary,
	"throughput --runs 3 -z 4 --warmup 2 --chain",
	"throughput --queues 10 --runs 3 -z 3 --warmup 2",
	"throughput -s 100 --runs 3 -z 3 --warmup 1 --chain",
	"latency --rate 2000 --runs 3 -z 4 --warmup 2 --chain",
	"throughput --kinds plain --runs 3 -z 4",
	"failover --failure stop --runs 3 -z 4",
	"failover --failure partition --no-warren -z 1"+ordinary,
	"rolling --runs 3",
	"ring --runs 3",
	"sync --depth 10k,100k,300k,1000k --bodies 100,1024,10240 --batch-size 2,50,4096 --strategy online,blocking --no-peer",
	"sync --depth 300k --strategy blocking,delta --fill-once --no-warren"+ordinary,
	"sync --depth 10k,100k,1000k --strategy delta --no-peer",
)

// onVolumes are the flags of volumeSet. RabbitMQ's two queue versions, and Warren's two values of confirm-when, differ most where the disk
// is slow.
const onVolumes = " --client amqp091 --kinds mirrored,mirrored-consumed,mirrored.v1 --runs 3 --warmup 1 --connect split"

// volumeSet is what `make bench-volumes` measures on each grade of volume.
var volumeSet = []string{
	"everyday --kinds mirrored,mirrored.v1 --runs 3 --warmup 0.5 -z 2 subscribe-alone subscribe",
	"everyday --kinds mirrored,mirrored-consumed,mirrored.v1 --runs 3 --warmup 0.5 -z 2 transactions",
	"latency -c 1 --rate 0 -q 500 -z 2" + onVolumes,
	"throughput -y 0 -c 1 -q 500 -z 2 --peer-runs 1" + onVolumes,
	"latency -s 20480 -c 1 --rate 0 -q 500 -z 2 --peer-runs 1" + onVolumes,
	"latency -s 102400 -c 1 --rate 0 -q 500 -z 2 --peer-runs 1" + onVolumes,
	"throughput -c 50 -q 500 -z 2 --peer-runs 1" + onVolumes,
	"throughput -q 500 -z 4" + onVolumes,
	"throughput -s 1048576 -c 5 -q 50 -z 4 --peer-runs 1" + onVolumes,
	"failover --victim follower --rate 500 -z 1 --peer-runs 1" + ordinary,
	"sync --depth 10k --strategy online,blocking --fill-once --peer-runs 1" + ordinary,
}

// suite runs several measurements.
type suite struct {
	full    bool
	volume  string
	peer    string
	page    string
	json    string
	only    string
	common  []string // flags for all
	stdout  io.Writer
	stderr  io.Writer
	started time.Time
}

// runSuite runs the measurements one after the other and then writes the page. If one fails, the others still run: the page has their
// results and names the failed ones, and the returned error joins their errors.
func runSuite(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s := &suite{stdout: stdout, stderr: stderr, started: time.Now()}
	fs := flag.NewFlagSet("warren-bench suite", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.BoolVar(&s.full, "full", false, "the full set, which takes hours")
	fs.StringVar(&s.volume, "volume", "", "the set and the page's section for volumes of this `grade`; bench/on-volumes mounts them, and passes this flag")
	fs.StringVar(&s.peer, "peer", "", "measure another broker beside Warren: rabbitmq (3.13.7 and 4.2.5)")
	fs.StringVar(&s.page, "page", "docs/benchmarks/README.md", "the `file` to write, with pictures in the directory pictures beside it")
	fs.StringVar(&s.json, "json", ".warren/bench.jsonl", "the `file` of the results; it is overwritten")
	fs.StringVar(&s.only, "only", "", "only measurements whose command holds this `text`; the results are added to the file")
	fs.Usage = func() {
		fmt.Fprintf(stderr, "usage: warren-bench suite [flags] [-- flags of every measurement]\n\nThe short set:\n  %s\n\n",
			strings.Join(shortSet, "\n  "))
		fs.PrintDefaults()
	}
	if err := fs.Parse(args); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	s.common = fs.Args()
	if s.peer != "" && s.peer != "rabbitmq" {
		return fmt.Errorf("%w: --peer %s is not known; use rabbitmq", errUsage, s.peer)
	}
	return s.run(ctx)
}

func (s *suite) run(ctx context.Context) error {
	if err := s.prepare(); err != nil {
		return err
	}
	set := shortSet
	if s.full {
		set = fullSet
	} else if s.volume != "" {
		set = volumeSet
	}
	var failed error
	var failures []string
	clusters := &pool{map[string]peer.Cluster{}}
	for i, line := range set {
		measurement, args, ok := s.call(line)
		if !ok || !strings.Contains(line, s.only) {
			continue
		}
		fmt.Fprintf(s.stderr, "[%d/%d, %.0f s] %s\n", i+1, len(set), time.Since(s.started).Seconds(), commandLine(measurement, args))
		if err := peer.CanSever(); err != nil && slices.Contains(args, measure.FailLink) {
			fmt.Fprintf(s.stderr, "not measured: %v\n", err)
			continue
		}
		err := clusters.keep(ctx, needs(measurement, args)...)
		if err == nil {
			err = dispatch(ctx, clusters, measurement, args, s.stdout, s.stderr)
		}
		if err != nil {
			// Do not measure on a cluster that a failure left behind.
			err = errors.Join(err, clusters.keep(ctx))
			fmt.Fprintf(s.stderr, "failed: %v\n", err)
			failures = append(failures, fmt.Sprintf("%s: %v", commandLine(measurement, args), err))
			failed = errors.Join(failed, fmt.Errorf("%s: %w", commandLine(measurement, args), err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failed, clusters.keep(ctx), s.write(failures))
}

// alone reports whether a measurement uses no cluster.
func alone(measurement string) bool { return measurement == "ring" || measurement == "chain" }

// needs returns the names of the clusters that a measurement uses.
func needs(measurement string, args []string) (names []string) {
	if !alone(measurement) && !slices.Contains(args, "--no-warren") {
		names = append(names, warrenKey(slices.Contains(args, "--plain-links")))
	}
	if i := slices.Index(args, "--peer"); i >= 0 {
		names = append(names, strings.Split(args[i+1], ",")...)
	}
	return names
}

// prepare checks that the results can be written before hours are spent on them.
func (s *suite) prepare() error {
	for _, f := range []string{s.json, s.page} {
		if err := os.MkdirAll(filepath.Dir(f), 0o755); err != nil {
			return fmt.Errorf("make the directory of %s: %w", f, err)
		}
	}
	if s.only != "" {
		return nil
	}
	if err := os.Remove(s.json); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("empty the file of results: %w", err)
	}
	return nil
}

// call turns a line of a set into a measurement and its arguments, adding the common flags. ok is false if the line needs another broker
// and none was asked for.
func (s *suite) call(line string) (measurement string, args []string, ok bool) {
	words := strings.Fields(line)
	var flags, rest []string
	withPeer := s.peer != "" && !alone(words[0])
	for _, w := range words[1:] {
		switch {
		case w == "--no-peer":
			withPeer = false
		case w == "--no-warren" && s.peer == "":
			return "", nil, false
		case strings.HasPrefix(w, "(") || isLoad(w): // the ring's pattern and the names of loads follow all flags
			rest = append(rest, w)
		default:
			flags = append(flags, w)
		}
	}
	if withPeer && words[0] == "sync" { // quorum queues have no such operation
		flags = append(flags, "--peer", "rabbitmq")
	} else if withPeer {
		flags = append(flags, "--peer", "rabbitmq,rabbitmq4")
	}
	flags = append(append(flags, s.common...), "--json", s.json)
	return words[0], append(flags, rest...), true
}

// write creates the page from the results in the file, and replaces the old page atomically. It then prints the figures that are much worse
// than those of the old page.
func (s *suite) write(failures []string) error {
	f, err := os.Open(s.json)
	if err != nil {
		return fmt.Errorf("no measurement succeeded; %s is unchanged: %w", s.page, err)
	}
	results, err := report.ReadJSON(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("read the results: %w", err)
	}
	old, _ := os.ReadFile(s.page) // without an old page, no figure is compared, and the output says so
	documented := string(old)
	var measured strings.Builder
	var page string
	if s.volume != "" {
		documented = report.VolumeSection(documented, s.volume)
		err = report.Volume(&measured, s.volume, machine(), results, failures)
		page = report.VolumesPage(string(old), s.volume, measured.String())
	} else {
		err = report.Summary(&measured, filepath.Join(filepath.Dir(s.page), "pictures"), results, failures)
		page = measured.String()
	}
	if err == nil {
		err = renameio.WriteFile(s.page, []byte(page), 0o644, renameio.IgnoreUmask(), renameio.WithTempDir(filepath.Dir(s.page)))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", s.page, err)
	}
	fmt.Fprintf(s.stderr, "wrote %s after %.0f s\n", s.page, time.Since(s.started).Seconds())
	fmt.Fprint(s.stderr, report.Slower(documented, measured.String()))
	return nil
}
