//go:build compare

package conformance

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func setting(name string, usual int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return usual
}

// startRabbitMQ starts one node. With PEER_RUNS=PORT it uses the one that bench/peer/rabbitmq-cluster runs at that base port.
func startRabbitMQ(t *testing.T) Broker {
	t.Helper()
	base := setting("PEER_RUNS", 0)
	if base == 0 {
		base = setting("PEER_PORT", 24500)
		env := append(os.Environ(), "DIR="+t.TempDir(), fmt.Sprint("BASE_PORT=", base))
		script := func(args ...string) {
			cmd := exec.Command("../../../bench/peer/rabbitmq-cluster", args...)
			cmd.Env = env
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("rabbitmq-cluster %v: %v\n%s", args, err, out)
			}
		}
		t.Cleanup(func() { script("wipe") })
		script("start", "1")
	}
	b := Broker{AMQP: fmt.Sprint("127.0.0.1:", base+1), HTTP: fmt.Sprint("http://127.0.0.1:", base+11), VHost: "v"}
	if err := b.Prepare(); err != nil {
		t.Fatal(err)
	}
	return b
}

func play(b Broker, steps []string) ([]string, error) {
	answers, err := b.Run(steps)
	if err != nil {
		err = fmt.Errorf("%w\n%v", err, Script{"on " + b.AMQP, steps, answers})
	}
	return answers, err
}

// TestGenerated plays SCRIPTS= scripts (2,000), from the seed SEED= (1) on, on clusters of NODES= nodes ("1 3"), JOBS= of them (8) at
// once. It prints each difference as a short script, and ends after FIND= of them (10).
func TestGenerated(t *testing.T) {
	rabbit, warrens := startRabbitMQ(t), map[string]Broker{}
	for size := range strings.FieldsSeq(cmp.Or(os.Getenv("NODES"), "1 3")) {
		nodes, _ := strconv.Atoi(size)
		warrens[size] = startWarren(t, nodes)
	}
	var taken, played, found, repeated atomic.Int64
	var jobs sync.WaitGroup
	for job := range setting("JOBS", 8) {
		c := comparison{t: t, rabbit: inOwnVHost(t, rabbit, job), warrens: map[string]Broker{}, found: &found, repeated: &repeated}
		for size, warren := range warrens {
			c.warrens[size] = inOwnVHost(t, warren, job)
		}
		jobs.Go(func() {
			for n := int(taken.Add(1)); n <= setting("SCRIPTS", 2000) && int(found.Load()) < setting("FIND", 10); n = int(taken.Add(1)) {
				seed := setting("SEED", 1) + n - 1
				if err := c.compare(seed); err != nil {
					t.Errorf("seed %d: %v", seed, err)
					return // its virtual hosts may not be empty
				}
				if done := played.Add(1); done%100 == 0 {
					t.Logf("%d scripts", done)
				}
			}
		})
	}
	jobs.Wait()
	t.Logf("%d scripts, %d differences; %d times the answers agreed only when a script was played again",
		played.Load(), found.Load(), repeated.Load())
}

func inOwnVHost(t *testing.T, b Broker, job int) Broker {
	t.Helper()
	b.VHost = fmt.Sprint("job", job)
	if err := b.Prepare(); err != nil {
		t.Fatal(err)
	}
	return b
}

// comparison plays one script after the other.
type comparison struct {
	t               *testing.T
	rabbit          Broker
	warrens         map[string]Broker // by their number of nodes
	found, repeated *atomic.Int64
}

func (c comparison) compare(seed int) error {
	steps := Generate(uint64(seed))
	want, err := play(c.rabbit, steps)
	if err != nil {
		return err
	}
	for size, warren := range c.warrens {
		got, err := play(warren, steps)
		if err != nil {
			return err
		}
		at := FirstDifference(want, got)
		if at < 0 {
			continue
		}
		// Nobody can tell when RabbitMQ has come to rest, so it may try again. Warren says when it has, and gets no second try.
		again, err := c.differsAlways(steps, got, 5)
		if err != nil {
			return err
		}
		if !again {
			c.repeated.Add(1)
			continue
		}
		c.found.Add(1)
		c.t.Errorf("seed %d, %s nodes: step %d, %s\n  Warren: %s\nRabbitMQ: %s", seed, size, at+1, steps[at], got[at], want[at])
		return c.shrink(warren, seed, steps[:at+1]) // once, though the other cluster may differ too
	}
	return nil
}

// differsAlways says whether none of some runs of RabbitMQ has the answers that Warren gave.
func (c comparison) differsAlways(steps, got []string, runs int) (bool, error) {
	for range runs {
		if want, err := play(c.rabbit, steps); err != nil || FirstDifference(want, got) < 0 {
			return false, err
		}
	}
	return true, nil
}

func (c comparison) shrink(warren Broker, seed int, steps []string) (err error) {
	var got []string
	differs := func(steps []string) (always bool) {
		if err == nil {
			got, err = play(warren, steps)
		}
		if err == nil {
			always, err = c.differsAlways(steps, got, 2)
		}
		return always
	}
	if differs(steps) {
		steps = Shrink(steps, differs)
	}
	if !differs(steps) {
		c.t.Logf("seed %d: the difference depends on timing", seed)
		return err
	}
	want, err := play(c.rabbit, steps)
	if err != nil {
		return err
	}
	at := max(FirstDifference(want, got), 0)
	c.t.Logf("add this to %s when it is mended:\n%vWarren answers step %d with\n\t%s",
		recordedFile, Script{fmt.Sprint("seed ", seed), steps, want}, at+1, got[at])
	return nil
}

// TestRecordedAnswers checks the recorded answers with RabbitMQ; with RECORD=1 it writes them anew.
func TestRecordedAnswers(t *testing.T) {
	rabbit := startRabbitMQ(t)
	if os.Getenv("RECORD") == "" {
		playRecorded(t, rabbit)
		return
	}
	var texts []string
	for _, s := range recorded(t) {
		var err error
		if s.Answers, err = play(rabbit, s.Steps); err != nil {
			t.Fatal(err)
		}
		texts = append(texts, s.String())
	}
	if err := os.WriteFile(recordedFile, []byte(strings.Join(texts, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}
