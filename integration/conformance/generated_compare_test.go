//go:build compare

package conformance

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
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
			cmd := exec.Command("../../bench/peer/rabbitmq-cluster", args...)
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

func play(t *testing.T, b Broker, steps []string) []string {
	t.Helper()
	answers, err := b.Run(steps)
	if err != nil {
		t.Fatalf("%v\n%v", err, Script{"on " + b.AMQP, steps, answers})
	}
	return answers
}

// TestGenerated plays SCRIPTS= scripts (2,000), from the seed SEED= (1) on, on clusters of NODES= nodes ("1 3"). It prints each
// difference as a short script, and ends after FIND= of them (10).
func TestGenerated(t *testing.T) {
	rabbit := startRabbitMQ(t)
	for size := range strings.FieldsSeq(cmp.Or(os.Getenv("NODES"), "1 3")) {
		t.Run(size, func(t *testing.T) {
			nodes, _ := strconv.Atoi(size)
			warren := startWarren(t, nodes)
			first, found, timing := setting("SEED", 1), 0, 0
			for seed := first; seed < first+setting("SCRIPTS", 2000) && found < setting("FIND", 10); seed++ {
				steps := Generate(uint64(seed))
				at := FirstDifference(play(t, rabbit, steps), play(t, warren, steps))
				switch {
				case at < 0:
				case !differsAlways(t, rabbit, warren, steps[:at+1], 3):
					timing++
					t.Logf("seed %d: step %d depends on timing", seed, at+1)
				default:
					found++
					report(t, rabbit, warren, seed, Shrink(steps[:at+1], func(s []string) bool { return differsAlways(t, rabbit, warren, s, 2) }))
				}
			}
			t.Logf("%d differences; %d scripts agreed only when they were played again", found, timing)
		})
	}
}

// differsAlways says whether no run of Warren's has the answers of any run of RabbitMQ's. Nobody can tell when RabbitMQ has come to
// rest, so a single difference proves nothing.
func differsAlways(t *testing.T, rabbit, warren Broker, steps []string, runs int) bool {
	var wanted, got [][]string
	for range runs {
		wanted, got = append(wanted, play(t, rabbit, steps)), append(got, play(t, warren, steps))
		for _, want := range wanted {
			if slices.ContainsFunc(got, func(g []string) bool { return FirstDifference(want, g) < 0 }) {
				return false
			}
		}
	}
	return true
}

func report(t *testing.T, rabbit, warren Broker, seed int, steps []string) {
	want, got := play(t, rabbit, steps), play(t, warren, steps)
	at := max(FirstDifference(want, got), 0)
	t.Errorf("add this to %s when it is mended:\n%vWarren answers step %d with\n\t%s",
		recordedFile, Script{fmt.Sprint("seed ", seed), steps, want}, at+1, got[at])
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
		s.Answers = play(t, rabbit, s.Steps)
		texts = append(texts, s.String())
	}
	if err := os.WriteFile(recordedFile, []byte(strings.Join(texts, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}
