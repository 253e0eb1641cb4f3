//go:build ci

package simulation

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/standby"
)

// byEachWay has fill prepare a cluster, brings that to an empty one, and has check look at the first node there.
func byEachWay(t *testing.T, fill func(*testing.T, *Node), check func(*testing.T, *Node)) {
	for name, bring := range map[string]func(*sites){
		"restore": func(s *sites) {
			tool{node: s.primary.Nodes[0], dir: s.dir}.create()
			tool{node: s.target.Nodes[0], dir: s.dir}.restore(backup.RestoreOptions{})
		},
		"switch": func(s *sites) {
			s.follow()
			s.awaitCut()
			s.mustPromote(standby.PromoteOptions{})
		},
		"disaster": func(s *sites) {
			s.follow()
			s.awaitCut()
			s.cutLine(true)
			s.mustPromote(standby.PromoteOptions{Force: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := twoSites(t, 1, 1, 2)
				fill(t, s.primary.Nodes[0])
				bring(s)
				check(t, s.target.Nodes[0])
			})
		})
	}
}

func mustGet(t *testing.T, ch *rabbit.Channel, queue string) rabbit.Delivery {
	t.Helper()
	d, ok, err := ch.Get(queue, false)
	must(t, err)
	if !ok {
		t.Fatalf("queue %s has no ready message", queue)
	}
	return d
}

const retryInMinutes = `{"ha-mode":"all","ha-sync-mode":"automatic","delayed-retry-type":"all","delayed-retry-min":60000,"delayed-retry-max":600000}`

// Message 0 has failed twice, and 1 once. Message 2 was never delivered.
func TestRetriesKeepWaitingInAnotherCluster(t *testing.T) {
	queues := map[string]rabbit.Table{
		"classic": nil, "priority": {"x-max-priority": 3},
		"quorum": {"x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": 60_000, "x-delayed-retry-max": 600_000},
	}
	var failed time.Time
	byEachWay(t, func(t *testing.T, n *Node) {
		must(t, setPolicy(n, retryInMinutes))
		ch := n.channel()
		for name, args := range queues {
			declareQueue(t, ch, name, args)
			publish(t, ch, name, 0, 3)
			must(t, mustGet(t, ch, name).Nack(false, true))
		}
		time.Sleep(61 * time.Second)
		failed = time.Now()
		for name := range queues {
			must(t, mustGet(t, ch, name).Nack(false, true))
			must(t, mustGet(t, ch, name).Nack(false, true))
		}
	}, func(t *testing.T, n *Node) {
		for name := range queues {
			n.holdsNumbers(name, 2, 3)
		}
		time.Sleep(time.Second) // until the mirror has heard of those removals
		n.Kill()                // the mirror has the times, too
		n.Start()
		for i, number := range []string{"1", "0"} {
			time.Sleep(time.Until(failed.Add(time.Duration(i+1)*time.Minute - 2*time.Second)))
			for name := range queues {
				n.holdsNumbers(name)
			}
			time.Sleep(4 * time.Second)
			for name := range queues {
				got := n.takeAll(name)
				if len(got) != 1 || !strings.HasPrefix(string(got[0].Body), number) || got[0].Headers["x-delivery-count"] != int64(i+1) {
					t.Errorf("after %d minutes, queue %s has %+v", i+1, name, got)
				}
			}
		}
	})
}

func TestPauseAndQuotaHoldInAnotherCluster(t *testing.T) {
	const messages, size = 300, 10_000
	byEachWay(t, func(t *testing.T, n *Node) {
		ch := n.channel()
		declareQueue(t, ch, "q", nil)
		publishSized(t, ch, "q", 0, messages, size)
		must(t, order(n, admin.PauseQueue, admin.ObjectName{VHost: "/", Name: "q"}))
		must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-bytes":1000}`}))
	}, func(t *testing.T, n *Node) {
		n.holdsNumbers("q")
		time.Sleep(2 * time.Second) // a quota is counted each second at most
		confirm, err := n.channel().PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{Body: fmt.Append(nil, messages)})
		must(t, err)
		time.Sleep(5 * time.Second)
		if confirm.Acked() {
			t.Fatal("a publisher passes the quota")
		}
		must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-bytes":1000000000}`}))
		if !confirm.Wait() {
			t.Fatal("the publish was nacked")
		}
		must(t, order(n, admin.ResumeQueue, admin.ObjectName{VHost: "/", Name: "q"}))
		n.holdsNumbers("q", 0, messages+1)
	})
}

// The quota is exceeded long before the last block is written.
func TestQuotaDoesNotHoldUpARestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 1, 1)
		n := s.primary.Nodes[0]
		declareQueue(t, n.channel(), "q", nil)
		publishSized(t, n.channel(), "q", 0, 400, 10_000)
		must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-bytes":1000}`}))
		tool{node: n, dir: s.dir}.create()
		tool{node: s.target.Nodes[0], dir: s.dir}.restore(backup.RestoreOptions{Meter: backup.Meter{BytesPerSecond: 500e3}})
		s.target.Nodes[0].holdsNumbers("q", 0, 400)
	})
}

func TestStandbySwitchCostsNoAttempt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		must(t, setPolicy(s.primary.Nodes[0], `{"delayed-retry-type":"all","delayed-retry-min":60000,"delivery-limit":0}`))
		mustGet(t, s.primary.Nodes[0].channel(), "q")
		s.mustPromote(standby.PromoteOptions{})
		s.target.Nodes[0].holdsNumbers("q", 0, 5)
	})
}

// Such a queue does count a delivery to a consumer whose node is drained, as in RabbitMQ.
func TestStandbySwitchCostsAQuorumQueueWithoutRetriesNoAttempt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 3)
		ch := s.primary.Nodes[0].channel()
		declareQueue(t, ch, "once", rabbit.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
		publish(t, ch, "once", 0, 5)
		for _, n := range s.primary.Nodes {
			mustGet(t, n.channel(), "once")
		}
		s.mustPromote(standby.PromoteOptions{})
		s.target.Nodes[0].holdsNumbers("once", 0, 5)
	})
}

// The directory loses its data files when the fill has begun. With away, the primary cannot be reached either, until the command is repeated.
func TestStandbySwitchOutlastsDamageDuringItsFill(t *testing.T) {
	for _, away := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := followed(t, 1)
			n := s.primary.Nodes[0]
			declareQueue(t, n.channel(), "log", rabbit.Table{"x-queue-type": "stream"})
			publish(t, n.channel(), "log", 0, 3)
			publishSized(t, n.channel(), "q", 5, 300, 10_000)
			damage := sync.OnceFunc(func() {
				files, _ := filepath.Glob(filepath.Join(s.dir, "data", "*"))
				for _, file := range files {
					must(t, os.Truncate(file, 30))
				}
				s.cutLine(away)
			})
			over, err := s.promote(standby.PromoteOptions{}, func(request string, _ any) bool {
				if request == string(admin.BackupRestore) {
					damage()
				}
				return false
			})
			if away {
				says(t, []string{fmt.Sprint(err)}, "is damaged")
				if !errors.As(err, new(*standby.UnfinishedError)) || s.target.admits() {
					t.Fatalf("the switch has ended with %v", err)
				}
				s.cutLine(false)
				over, err = s.promote(standby.PromoteOptions{}, nil)
			}
			must(t, err)
			if len(over.Losses) > 0 || over.Forced {
				t.Errorf("the switch is %+v", over)
			}
			s.target.Nodes[0].holdsNumbers("q", 0, 300)
		})
	}
}

// Neither place has the messages, so only the operator can decide.
func TestStandbySwitchNamesDamagedMessagesThatHaveMovedOn(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		ch, args := s.primary.Nodes[0].channel(), lettersTo("q")
		args["x-message-ttl"] = 60_000
		declareQueue(t, ch, "wait", args)
		publish(t, ch, "wait", 5, 8)
		_, _ = s.promote(standby.PromoteOptions{}, func(request string, _ any) bool { return request == string(admin.BackupRestore) })
		must(t, os.RemoveAll(filepath.Join(s.dir, "data")))
		must(t, os.Mkdir(filepath.Join(s.dir, "data"), 0o700))
		time.Sleep(time.Minute)
		s.refuses(standby.PromoteOptions{}, `3 messages of queue "wait"`)
		if s.target.admits() {
			t.Error("the new cluster serves")
		}
	})
}

func TestStandbyExplainsARoundThatStalls(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, kill := followed(t, 1)
		delay := func() string {
			status, err := standby.ReadStatus(s.dir)
			must(t, err)
			return status.Delay
		}
		stall := func() {
			s.cutLine(true)
			s.primary.Eventually(12*time.Second, "the status names the node", func() bool { return strings.Contains(delay(), s.primary.Nodes[0].Name()) })
		}
		stall()
		s.cutLine(false)
		s.awaitCut()
		if delay() != "" {
			t.Errorf("after a round, the status says %q", delay())
		}
		stall()
		kill()
		if delay() != "" {
			t.Errorf("without a follower, the status says %q", delay())
		}
	})
}
