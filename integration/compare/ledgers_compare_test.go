//go:build compare

package compare

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const springFlows = "simple direct exclusive retries returns replies transactions health partitions dead-letters stomp"

// ledgerFlows has the flows of each program in integration/clients/ledger.
var ledgerFlows = map[string]string{
	"spring3": springFlows, "spring4": springFlows, "jms": "queue durable-subscriber",
	"celery": "tasks delayed", "faststream": "queue", "lapin": "queue",
}

// TestLedgers runs all programs, or those in CLIENT, while each node in turn is killed, drained and restarted. With
// PEER_VERSION it runs them against that release of RabbitMQ.
func TestLedgers(t *testing.T) {
	clients := strings.Fields(os.Getenv("CLIENT"))
	if len(clients) == 0 {
		clients = slices.Sorted(maps.Keys(ledgerFlows))
	}
	for _, client := range clients {
		install(t, "ledger/install", client)
	}
	nodes := startTrio(t, os.Getenv("PEER_VERSION"))
	var ledgers []*ledger
	for _, client := range clients {
		nodes.addVHost(t, client)
		nodes.api.ask(t, "PUT", "queues/"+client+"/entries", `{"durable":true}`) // JMS declares no durable queue
		ledgers = append(ledgers, startLedger(t, client, nodes))
	}
	balance(t, "at the start", ledgers)
	nodes.awaitCopies(t)
	for _, event := range []string{"kill", "drain", "restart"} {
		for node := 1; node <= 3; node++ {
			began, what := time.Now(), fmt.Sprint("the ", event, " of node ", node)
			bringBack := nodes.takeOut(event, node)
			// FastStream knows only one node.
			balance(t, "during "+what, slices.DeleteFunc(slices.Clone(ledgers), func(l *ledger) bool {
				return event == "restart" || l.client == "faststream" && node == 1
			}))
			bringBack()
			nodes.awaitCopies(t)
			balance(t, "after "+what, ledgers)
			t.Logf("%s: %.0f s", what, time.Since(began).Seconds())
		}
	}
}

// ledger is what one program has printed.
type ledger struct {
	client string
	mu     sync.Mutex
	flows  map[string]*flow
}

type flow struct {
	safe     []string
	got      map[string]bool
	repeats  int
	due      int // so many safe entries have to arrive before the test goes on
	balanced int // so many have
	failed   bool
}

func startLedger(t *testing.T, client string, nodes *trio) *ledger {
	l := &ledger{client: client, flows: map[string]*flow{}}
	for name := range strings.FieldsSeq(ledgerFlows[client]) {
		l.flows[name] = &flow{got: map[string]bool{}}
	}
	log, err := os.Create(filepath.Join(installed, client+".log"))
	if err != nil {
		t.Fatal(err)
	}
	// The program and its children end with their input, and so also if the test is interrupted.
	cmd := exec.Command("sh", "-c", `../clients/ledger/run "$0" & read -r _; kill -KILL 0`, client)
	cmd.Env = append(cmd.Environ(), "NODES="+strings.Join(nodes.amqp, ","), "STOMP_NODES="+strings.Join(nodes.stomp, ","))
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Setpgid: true}
	stdin, _ := cmd.StdinPipe() // Start reports what is wrong
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			if !l.note(t, lines.Text()) {
				fmt.Fprintln(log, lines.Text())
			}
		}
	})
	t.Cleanup(func() {
		_ = stdin.Close()
		reading.Wait()
		_, _ = cmd.Wait(), log.Close()
		for _, name := range slices.Sorted(maps.Keys(l.flows)) {
			t.Logf("%s %s: %d were safe and arrived, with %d repeats", client, name, l.flows[name].balanced, l.flows[name].repeats)
		}
	})
	return l
}

// note reports whether a line belongs to the ledger.
func (l *ledger) note(t *testing.T, line string) bool {
	verb, entry, _ := strings.Cut(line, " ")
	name, number, _ := strings.Cut(entry, " ")
	l.mu.Lock()
	defer l.mu.Unlock()
	switch f := l.flows[name]; {
	case verb != "safe" && verb != "got" && verb != "wrong":
		return false
	case verb == "wrong" || f == nil:
		t.Errorf("%s: %s", l.client, line)
	case verb == "safe":
		f.safe = append(f.safe, number)
	case f.got[number]:
		f.repeats++
	default:
		f.got[number] = true
	}
	return true
}

// balance waits until each flow has ten more safe entries, and until those and all earlier ones have arrived.
func balance(t *testing.T, when string, ledgers []*ledger) {
	each := func(visit func(client, name string, f *flow)) {
		for _, l := range ledgers {
			l.mu.Lock()
			for name, f := range l.flows {
				if !f.failed {
					visit(l.client, name, f)
				}
			}
			l.mu.Unlock()
		}
	}
	each(func(_, _ string, f *flow) { f.due = len(f.safe) + 10 })
	for end, open := time.Now().Add(4*time.Minute), true; open; time.Sleep(100 * time.Millisecond) {
		open = false
		each(func(client, name string, f *flow) {
			for f.balanced < len(f.safe) && f.got[f.safe[f.balanced]] {
				f.balanced++
			}
			open = open || f.balanced < f.due
			f.failed = f.balanced < f.due && time.Now().After(end)
			if f.failed {
				t.Errorf("%s, %s %s has %d safe entries of %d, and only the first %d have all arrived; see .warren/clients/%[2]s.log",
					when, client, name, len(f.safe), f.due, f.balanced)
			}
		})
	}
}
