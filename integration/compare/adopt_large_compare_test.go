//go:build compare

package compare

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/integration/harness"
)

// fillLarge spreads a tenth of the messages over all queues, and puts the rest into ten. It returns the queues' lengths.
func (v *tenant) fillLarge(address string, queues, messages int) []int {
	const lanes = 10
	lengths := slices.Repeat([]int{messages / 10 / queues}, queues)
	var filling sync.WaitGroup
	for lane := range min(lanes, queues) {
		lengths[lane] += (messages - messages/10/queues*queues) / lanes
		filling.Go(func() {
			v.with(address, func(ch *amqpclient.Channel) {
				for i := lane; i < queues; i += lanes {
					_, err := ch.QueueDeclare(door.QueueDeclare{Name: fmt.Sprint("many", i), Durable: true})
					v.must(err)
					m := amqpclient.Content{RoutingKey: fmt.Sprint("many", i), Properties: []byte{0x10, 0, 2}, Body: make([]byte, 1024)}
					for left := lengths[i]; left > 0; left -= 1000 {
						if !v.publish(ch, slices.Repeat([]*sentMessage{{Content: m}}, min(left, 1000))...) {
							v.t.Fatal(ch.Err())
						}
					}
				}
			})
		})
	}
	filling.Wait()
	if v.t.Failed() {
		v.t.FailNow()
	}
	return lengths
}

// TestAdoptLargeEstate moves QUEUES queues and a backlog of MESSAGES messages to Warren and back, and logs the pauses and the nodes' memory.
func TestAdoptLargeEstate(t *testing.T) {
	queues, messages := numberFromEnv("QUEUES", 3000), numberFromEnv("MESSAGES", 1_000_000)
	p := startSinglePeer(t)
	o := harness.NewTakeOver(t, 3, []string{"amqp://guest:guest@" + p.address}, []string{p.management})
	o.StandBeside()
	o.Cluster.Ctl(1, "set_policy", "ha", ".", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	v := &tenant{t: t, name: "/"}
	var lengths []int
	o.Locked(func() { lengths = v.fillLarge(p.address, queues, messages) }) // the clients wait, and leave RabbitMQ's time to this
	for _, verb := range []string{"switch", "back"} {
		o.Flows("getting ready", "short", "long")
		o.Starved("short")
		began, ended, peak := time.Now(), make(chan struct{}), 0
		var out []byte
		var err error
		line := o.Cluster.Shell("exec bin/warren adopt " + verb + " -n " + o.Cluster.Name(1))
		tool := exec.CommandContext(t.Context(), line.Path, line.Args[1:]...) // without Shell's time limit, which is for short commands
		tool.Env = line.Env
		go func() {
			defer close(ended)
			out, err = tool.CombinedOutput()
		}()
		for running := true; running; {
			select {
			case <-ended:
				running = false
			case <-time.After(time.Second / 4):
				peak = max(peak, o.Cluster.ResidentMemory(1), o.Cluster.ResidentMemory(2), o.Cluster.ResidentMemory(3))
			}
		}
		took := time.Since(began)
		if err != nil {
			t.Fatalf("%s: %v\n%s", verb, err, out)
		}
		publishers := o.Flows(verb, "short", "long")
		t.Logf("RESULT %s: %v in all, which consumers of long queues wait at most; publishers paused for %v, other consumers for %v; "+
			"largest resident memory %d MiB", verb, took.Round(time.Second), publishers.Round(10*time.Millisecond),
			o.Starved("short").Round(10*time.Millisecond), peak>>20)
		progress := regexp.MustCompile(`.*messages moved: \d+, left: \d+.*`).FindAllString(string(out), -1)
		t.Log(strings.Join(progress, "\n"))
		if len(progress) < 3 {
			t.Errorf("%s shows no progress:\n%s", verb, out)
		}
		v.with(o.Cluster.Address(1), func(ch *amqpclient.Channel) {
			for i, want := range lengths {
				if q, err := ch.QueueDeclare(door.QueueDeclare{Name: fmt.Sprint("many", i), Passive: true}); err != nil || int(q.Messages) != want {
					t.Fatalf("after %s: %+v, %v; want %d messages", verb, q, err, want)
				}
			}
		})
	}
}
