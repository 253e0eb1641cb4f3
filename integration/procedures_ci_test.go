//go:build ci

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The survivor of the last procedure must have every message, however busy the machine is.
const keepMirrors = "warren.keep_slow_mirrors = true\n"

// TestProcedures runs the procedures of the manual one after the other, while an application publishes. Nothing confirmed is lost.
func TestProcedures(t *testing.T) {
	for name, form := range map[string]func(*manualHosts){"list of peers": (*manualHosts).formByList, "joined by hand": (*manualHosts).formByHand} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newManualHosts(t, 5)
			form(s)
			s.run(1, s.install("A cluster", 1))
			s.run(1, s.install("A user", 0))
			harness.DeclareQueue(t, s.Cluster, 1, "orders")
			app := s.startApplication("orders")
			app.isServed(t, "the start")
			for _, step := range []struct {
				name string
				run  func()
			}{
				{"looking", s.look}, {"restarts", s.restart}, {"a lost disk", s.replaceDisk}, {"more and fewer nodes", s.growAndShrink},
				{"salvage", s.salvage}, {"a lost majority", s.recoverMajority},
			} {
				began := time.Now()
				step.run()
				harness.AllAgree(t, s.Cluster, 1, 2, 3)
				s.awaitSynchronised("orders", 2)
				app.isServed(t, step.name)
				t.Logf("%s: %v, %d messages so far", step.name, time.Since(began).Round(time.Second), app.count())
			}
			app.stop()
			want := map[string]bool{}
			for _, body := range app.confirmed {
				want[body] = true
			}
			awaitBodies(t, s.Cluster, "orders", want)
		})
	}
}

// awaitBodies consumes until all the wanted bodies have come.
func awaitBodies(t *testing.T, c *cluster.Cluster, queue string, want map[string]bool) {
	t.Helper()
	conn, ch := harness.DialChannel(t, c, 1)
	defer conn.Close()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for late := time.After(harness.Hang); len(want) > 0; {
		select {
		case d, open := <-deliveries:
			if !open {
				t.Fatalf("the consumer ended; %d messages are missing", len(want))
			}
			delete(want, string(d.Body))
		case <-late:
			t.Fatalf("%d confirmed messages are lost", len(want))
		}
	}
}

func (s *manualHosts) formByList() {
	lines := keepMirrors + s.translate(1, s.operations("Form a cluster", 0))
	for i := 1; i <= 3; i++ { // the names of these hosts say nothing of their ports
		lines += fmt.Sprintf("warren.cluster_formation.address.%d = %s\n", i, s.InternodeAddress(i))
	}
	for i := 1; i <= 3; i++ {
		s.SetConfig(i, lines)
	}
	s.launchAlone(3, 1, 2)
}

func (s *manualHosts) formByHand() {
	for i := 1; i <= 3; i++ {
		s.SetConfig(i, keepMirrors)
	}
	s.launchAlone(1, 2, 3)
	s.add(2)
	s.add(3)
}

func (s *manualHosts) add(host int) { s.t.Helper(); s.run(host, s.operations("Add a node", 0)) }

// prints runs a block, which has to print a text so many times.
func (s *manualHosts) prints(host int, block, text string, times int) {
	s.t.Helper()
	if printed := s.run(host, block); strings.Count(printed, text) != times {
		s.t.Errorf("%sprinted %q not %d times:\n%s", block, text, times, printed)
	}
}

func (s *manualHosts) look() {
	s.prints(1, s.operations("Reach a node", 0), "orders", 2)
	s.prints(1, s.operations("Check a configuration", 0), "is valid", 1)
	s.prints(1, s.operations("Find out whether messages were lost", 0), "orders\t0\tfalse", 1)
	s.prints(1, s.operations("Read the log", 0), "request=add_user", 1)
	s.run(1, s.operations("Export the definitions", 0))
}

// restart has a queue with two copies, of which the restarted one needs seconds to catch up. It is never down.
func (s *manualHosts) restart() {
	s.run(3, s.operations("Stop and start", 0))
	s.Ctl(1, "set_policy", "pair", "^pair$", "--priority", "1",
		fmt.Sprintf(`{"ha-mode":"nodes","ha-params":["%s","%s"],"ha-sync-mode":"automatic"}`, s.Name(1), s.Name(2)))
	harness.DeclareQueue(s.t, s.Cluster, 1, "pair")
	s.awaitSynchronised("pair", 1)
	s.Ctl(1, "set_sync_throughput", "100kB")
	s.whileStopped = func(host int) {
		other := host%3 + 1
		if queues := s.Ctl(other, "list_queues", "name", "state"); strings.Contains(queues, "down") {
			s.t.Fatalf("while host %d is stopped:\n%s", host, queues)
		}
		if host == 1 {
			harness.PublishBodies(s.t, s.Cluster, other, "pair", 1, 30, 10_000)
		}
	}
	for _, block := range []string{s.operations("Restart the cluster without an outage", 0), s.install("Upgrading", 0)} {
		for host := 1; host <= 3; host++ {
			s.run(host, block)
			harness.DeclareQueue(s.t, s.Cluster, host, "orders") // it serves clients
		}
		s.Ctl(1, "purge_queue", "pair")
	}
	s.whileStopped = func(int) {}
	s.run(1, s.operations("Upgrade node by node", 0))
	s.Ctl(1, "delete_queue", "pair")
	s.Ctl(1, "set_sync_throughput", "0")
}

func (s *manualHosts) replaceDisk() {
	s.End(3, syscall.SIGKILL)
	s.run(3, s.operations("Replace a dead host", 0))
}

func (s *manualHosts) growAndShrink() {
	s.SetConfig(5, s.operations("Add a witness", 0))
	s.launchAlone(4, 5)
	s.add(4)
	s.add(5)
	if witnesses := harness.StatusOf(s.Cluster, 5).Witnesses; len(witnesses) != 1 {
		s.t.Errorf("the witnesses are %v", witnesses)
	}
	s.run(1, s.operations("Remove a node", 0))
	harness.AllAgree(s.t, s.Cluster, 1, 2, 3)
	s.End(5, syscall.SIGTERM)

	s.add(4)
	s.run(4, s.operations("Remove a node", 1))
	harness.AllAgree(s.t, s.Cluster, 1, 2, 3)

	s.add(4)
	s.destroy(4)
	harness.AllAgree(s.t, s.Cluster, 1, 2, 3)
	s.run(1, s.operations("Remove a node", 2))
	if nodes := harness.StatusOf(s.Cluster, 1).Disk; len(nodes) != 3 {
		s.t.Errorf("the members are %v", nodes)
	}
}

func (s *manualHosts) salvage() {
	harness.DeclareQueue(s.t, s.Cluster, 1, "inspection")
	harness.DeclareQueue(s.t, s.Cluster, 1, "deleted")
	s.awaitSynchronised("deleted", 2)
	harness.PublishBodies(s.t, s.Cluster, 1, "deleted", 1, 7, 0)
	s.stop(2)
	// An application's deletion of an empty queue is not kept, so the absent node quarantines what it has.
	s.Ctl(1, "purge_queue", "deleted")
	harness.OnChannel(s.t, s.URI(1), func(ch *amqp.Channel) error {
		_, err := ch.QueueDelete("deleted", false, false, false)
		return err
	})
	s.launchAlone(2)
	for _, set := range harness.AsideSets(s.t, s.Cluster, 2) {
		if set.Messages == 7 {
			s.run(2, strings.ReplaceAll(s.operations("Salvage quarantined messages", 0), "SET", set.Set))
		}
	}
	if got := harness.TakeReady(s.t, s.Cluster, 1, "inspection", 0); len(got) != 7 {
		s.t.Errorf("salvaged: %v", got)
	}
}

func (s *manualHosts) recoverMajority() {
	s.Send(1, syscall.SIGKILL)
	s.destroy(2)
	s.destroy(1)
	for _, host := range []int{1, 2} {
		s.Launch(host)
		logs(s.t, s.Cluster, host, `this node has no data[^\n]*rabbit3@localhost (called it|belongs to a cluster)`)
	}
	s.prints(3, s.operations("Recover from a lost majority", 0), "0 without a copy here, 0 with an incomplete copy, 2 with a synchronised copy", 1)
	s.run(3, s.operations("Recover from a lost majority", 1))
}

// An empty node that its cluster calls too late has formed a cluster of its own, on real files. It gives that up.
func TestEmptyNodeIsCalledLate(t *testing.T) {
	t.Parallel()
	s := newManualHosts(t, 3)
	s.formByHand()
	harness.DeclareQueue(t, s.Cluster, 1, "orders")
	s.destroy(3)
	s.Send(1, syscall.SIGSTOP)
	s.Send(2, syscall.SIGSTOP)
	s.launchAlone(3)
	s.Send(1, syscall.SIGCONT)
	s.Send(2, syscall.SIGCONT)
	logs(t, s.Cluster, 3, "it returns to the cluster that has called it")
	harness.AllAgree(t, s.Cluster, 1, 2, 3)
	cluster.Eventually(t, harness.Hang, "the node knows the queue", func() bool { return harness.QueueColumns(s.Cluster, 3, "orders", "messages") != nil })
}
