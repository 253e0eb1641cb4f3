//go:build ci

package integration

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/integration/repository"
)

// manualHosts stands in for the hosts of the manual. Names, addresses and paths are translated; systemctl, apt-get and journalctl act on the
// test's processes. All other words are run as they stand on the page.
type manualHosts struct {
	*cluster.Hosts
	t      *testing.T
	manual map[repository.Procedure]string
	// whileStopped is called when a procedure has stopped the node of a host.
	whileStopped func(host int)
}

func newManualHosts(t *testing.T, hosts int) *manualHosts {
	return &manualHosts{Hosts: cluster.PrepareHosts(t, hosts), t: t, manual: repository.Procedures(t), whileStopped: func(int) {}}
}

func (s *manualHosts) operations(heading string, number int) string {
	return s.manual[repository.Procedure{Page: "operating", Heading: heading, Number: number}]
}

func (s *manualHosts) install(heading string, number int) string {
	return s.manual[repository.Procedure{Page: "install.md", Heading: heading, Number: number}]
}

var sudo = regexp.MustCompile(`(?m)^sudo (-u warren )?`)

func (s *manualHosts) translate(host int, text string) string {
	words := []string{"/var/lib/warren/data", s.DataDir(host), "/etc/warren/cookie", s.CookieFile()}
	for i := 1; i <= s.Nodes; i++ {
		words = append(words, fmt.Sprintf("rabbit@host%d", i), s.Name(i), fmt.Sprintf("host%d:25672", i), s.InternodeAddress(i))
	}
	return strings.NewReplacer(words...).Replace(sudo.ReplaceAllString(text, ""))
}

// run runs a block on a host, and returns what it printed. Every command has to succeed.
func (s *manualHosts) run(host int, block string) (printed string) {
	s.t.Helper()
	if block == "" {
		s.t.Fatal("the manual lacks this procedure")
	}
	for line := range strings.Lines(s.translate(host, block)) {
		line = strings.TrimSuffix(strings.TrimSpace(line), " &&")
		switch {
		case line == "systemctl stop warren":
			s.stop(host)
		case line == "systemctl start warren":
			s.Launch(host)
		case strings.HasPrefix(line, "apt-get install "):
			s.stop(host)
			s.Launch(host)
		default:
			rest, readsLog := strings.CutPrefix(line, "journalctl --unit warren")
			if readsLog {
				line = "cat" + rest
			}
			cmd := s.Command(host, line)
			if readsLog {
				cmd.Stdin = strings.NewReader(s.Log(host))
			}
			out, err := cmd.CombinedOutput()
			if err != nil {
				s.t.Fatalf("on host %d: %s: %v\n%s", host, line, err, out)
			}
			printed += string(out)
		}
	}
	return printed
}

func (s *manualHosts) stop(host int) {
	s.End(host, syscall.SIGTERM)
	s.whileStopped(host)
}

// destroy ends a node as the loss of its machine does.
func (s *manualHosts) destroy(host int) {
	s.t.Helper()
	s.End(host, syscall.SIGKILL)
	if err := os.RemoveAll(s.DataDir(host)); err != nil {
		s.t.Fatal(err)
	}
}

// launchAlone starts nodes that have no peers, and waits until they serve.
func (s *manualHosts) launchAlone(hosts ...int) {
	s.t.Helper()
	for _, host := range hosts {
		s.Launch(host)
	}
	for _, host := range hosts {
		s.Ctl(host, "await_startup")
	}
}

func (s *manualHosts) awaitSynchronised(queue string, mirrors int) {
	s.t.Helper()
	cluster.Eventually(s.t, harness.Hang, fmt.Sprintf("%s has %d synchronised mirrors", queue, mirrors), func() bool {
		columns := harness.QueueColumns(s.Cluster, 3, queue, "synchronised_slave_pids")
		return columns != nil && len(harness.NodesOf(columns[0])) == mirrors
	})
}

// application publishes to a queue all the time, through whichever of the first three hosts takes it.
type application struct {
	mu        sync.Mutex
	confirmed []string
	stop      func()
}

func (s *manualHosts) startApplication(queue string) *application {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	a := &application{stop: func() { cancel(); running.Wait() }}
	s.t.Cleanup(a.stop)
	running.Go(func() {
		pace := time.NewTicker(10 * time.Millisecond)
		defer pace.Stop()
		for attempt := 0; ctx.Err() == nil; attempt++ {
			<-pace.C
			a.publish(ctx, "amqp://app:a%20long%20password@"+s.Address(attempt%3+1), queue, attempt, pace.C)
		}
	})
	return a
}

// publish returns when its connection ends. The message is not mandatory, so a node that wrongly serves alone confirms it and loses it.
func (a *application) publish(ctx context.Context, uri, queue string, attempt int, pace <-chan time.Time) {
	conn, err := amqp.Dial(uri)
	if err != nil {
		return
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	for n := 0; ; n++ {
		<-pace
		body := strconv.Itoa(attempt) + "." + strconv.Itoa(n)
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
		if err != nil {
			return
		}
		if ok, _ := confirm.WaitContext(ctx); !ok {
			return
		}
		a.mu.Lock()
		a.confirmed = append(a.confirmed, body)
		a.mu.Unlock()
	}
}

func (a *application) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.confirmed)
}

// isServed waits for further confirms.
func (a *application) isServed(t *testing.T, after string) {
	t.Helper()
	before := a.count()
	cluster.Eventually(t, harness.Hang, "the application is served after "+after, func() bool { return a.count() > before+5 })
}
