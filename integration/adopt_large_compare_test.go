//go:build compare

package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/amqp"
)

// starved returns the longest time for which the consumer of a queue has got nothing since the last call.
func (l *movingLoad) starved(queue string) (longest time.Duration) {
	l.locked(func() { longest, l.silence[queue] = l.silence[queue], 0 })
	return longest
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
		o.starved("short")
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
		publishers := o.flows(verb, "short", "long")
		t.Logf("RESULT %s: %v in all, which consumers of long queues wait at most; publishers paused for %v, other consumers for %v; "+
			"largest resident memory %d MiB", verb, took.Round(time.Second), publishers.Round(10*time.Millisecond),
			o.starved("short").Round(10*time.Millisecond), peak>>20)
		progress := regexp.MustCompile(`.*messages moved: \d+, left: \d+.*`).FindAllString(string(out), -1)
		if t.Log(strings.Join(progress, "\n")); len(progress) < 3 {
			t.Errorf("%s shows no progress:\n%s", verb, out)
		}
		v.with(o.c.Address(1), func(ch *amqp.OutboundChannel) {
			for i, want := range lengths {
				if q, err := ch.QueueDeclare(amqp.QueueDeclare{Name: fmt.Sprint("many", i), Passive: true}); err != nil || int(q.Messages) != want {
					t.Fatalf("after %s: %+v, %v; want %d messages", verb, q, err, want)
				}
			}
		})
	}
}
