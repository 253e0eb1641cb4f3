//go:build ci

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/standby"
	"warren/dataplane/broker/config"
)

// eitherWay runs a test with clocks that are ahead, and with some that are behind.
func eitherWay(t *testing.T, name string, test func(t *testing.T, wrong time.Duration)) {
	for _, wrong := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		t.Run(fmt.Sprint(name, " by ", wrong), func(t *testing.T) {
			inBubble(t, func(t *testing.T) { test(t, wrong) })
		})
	}
}

func stamping(c *config.Config) { c.Stamps.Time.On = true }

// beginAnew has a cluster start for the first time with wrong clocks.
func (c *Cluster) beginAnew(wrong time.Duration) {
	for _, n := range c.Nodes {
		n.wipe()
	}
	c.setClocks(wrong, c.Nodes...)
	c.ensureAll()
}

func (c *Cluster) ensureAll() {
	for _, n := range c.Nodes {
		n.ensure()
	}
	for _, n := range c.Nodes {
		must(c.t, n.Connect().Close())
	}
}

func (c *Cluster) stepClocks(to time.Duration) {
	c.setClocks(to, c.Nodes...)
	time.Sleep(2 * clockNotice)
}

func (n *Node) arrivals(queue string) (all []time.Time) {
	for _, m := range n.lists(queue, "{}") {
		at, err := time.Parse(time.RFC3339, m.Arrived)
		must(n.c.t, err)
		all = append(all, at)
	}
	return all
}

// datesEverything checks the instants that a node gives to clients and operators.
func (n *Node) datesEverything() {
	t := n.c.t
	n.tellsRealTime()
	ch, began, own := n.channel(), time.Now(), time.Unix(12345, 0)
	declareQueue(t, ch, "stamped", nil)
	must(t, ch.Publish("", "stamped", false, false, rabbit.Publishing{Timestamp: own}))
	publish(t, ch, "stamped", 0, 1)
	isAbout(t, "the arrival in a list", n.arrivals("stamped")[0], began)
	got := n.takeAll("stamped")
	isAbout(t, "the client's timestamp", got[0].Timestamp, own)
	isAbout(t, "the broker's timestamp", got[1].Timestamp, began)
	isAbout(t, "timestamp_in_ms", time.UnixMilli(got[0].Headers["timestamp_in_ms"].(int64)), began)

	must(t, setPolicy(n, mirrored))
	time.Sleep(10 * time.Second)
	must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
		q := history.Query{Since: began.Add(-time.Second).UnixMilli(), Until: time.Now().UnixMilli(), VHosts: []string{"/"}, Limit: 10}
		events, err := admin.History.All(ctx, a, q)
		if len(events) == 0 {
			t.Error("the history has no event at the time at which mirrors have joined")
		}
		must(t, err)
		charts, err := admin.ClusterSeries.All(ctx, a, []admin.SeriesQuery{{Kind: admin.SeriesNode, Names: []string{n.Name()}, Age: time.Minute, Step: 5 * time.Second}})
		if err == nil && (len(charts[0].Samples) == 0 || time.Since(time.UnixMilli(charts[0].Samples[0].Time)).Abs() > 15*time.Second) {
			t.Errorf("at %d, the chart has %v", time.Now().UnixMilli(), charts)
		}
		return err
	}))
}

func TestInstantsFollowCorrectedClocks(t *testing.T) {
	eitherWay(t, "corrected", func(t *testing.T, wrong time.Duration) {
		c := serving(t, 1, 3, stamping)
		c.beginAnew(wrong)
		n := c.Nodes[1]
		n.holdsMortals()
		c.stepClocks(0)
		n.datesEverything()
		n.holdsInAll("mortal", 3)
		if got := n.readFrom("log", "first"); got != 3 {
			t.Errorf("the stream has kept %d of its 3 messages", got)
		}
		matches(t, "the doctor", n.findingLines("clock_wrong"), "^$")
	})
}

func TestOneWrongClockIsNamedAndChangesNothing(t *testing.T) {
	eitherWay(t, "the leader's", func(t *testing.T, wrong time.Duration) {
		c := serving(t, 1, 3, stamping)
		leader, other, _ := c.roles()
		c.setClocks(wrong, leader)
		time.Sleep(2 * clockNotice)
		leader.datesEverything()
		way := map[bool]string{true: "ahead of", false: "behind"}[wrong > 0]
		matches(t, "the doctor", other.findingLines("clock_wrong"), "^warning The clock of "+leader.Name()+" is 2 h "+way+" [^\n]*\n$")
		other.Kill()
		time.Sleep(5 * time.Second)
		leader.tellsRealTime()
		c.stepClocks(0)
		matches(t, "the doctor", leader.findingLines("clock_wrong"), "^$")
	})
}

func TestTimesOfAStreamStayAndNeverFall(t *testing.T) {
	eitherWay(t, "a step", func(t *testing.T, step time.Duration) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		n.holdsMortals()
		before := n.arrivals("log")
		c.stepClocks(step)
		between := publishAround(t, n.channel(), "log").Add(step)
		must(t, n.Stop())
		c.ensureAll()
		after := n.arrivals("log")
		if !slices.IsSortedFunc(after, time.Time.Compare) || step > 0 && !slices.Equal(after[:3], before) {
			t.Errorf("the times were %v, and are %v", before, after)
		}
		if got := n.readFrom("log", between); got != 2 {
			t.Errorf("a reader from a timestamp gets %d messages, want 2", got)
		}
	})
}

const mortalLife = 90 * time.Second

// holdsMortals gives a queue and a stream three messages that live for mortalLife. It returns publishAround's instant.
func (n *Node) holdsMortals() (between time.Time) {
	t := n.c.t
	n.withChannel(func(ch *rabbit.Channel) error {
		must(t, ch.Confirm(false))
		declareQueue(t, ch, "mortal", rabbit.Table{"x-message-ttl": mortalLife.Milliseconds()})
		declareQueue(t, ch, "log", rabbit.Table{"x-queue-type": "stream", "x-max-age": "90s"})
		between = publishAround(t, ch, "log")
		publish(t, ch, "mortal", 0, 3)
		return nil
	})
	return between
}

// outlivesMortals checks that the messages of holdsMortals end about mortalLife after an instant.
func (n *Node) outlivesMortals(since time.Time) {
	n.c.t.Helper()
	for _, look := range []struct {
		after          time.Duration
		queued, logged int
	}{{-5 * time.Second, 3, 3}, {7 * time.Second, 0, 1}} {
		time.Sleep(time.Until(since.Add(mortalLife + look.after)))
		if queued, logged := len(n.lists("mortal", "{}")), len(n.lists("log", "{}")); queued != look.queued || logged != look.logged {
			n.c.t.Errorf("%v after their end, the queue has %d messages and the stream %d", look.after, queued, logged)
		}
	}
}

func TestStopOfAllCountsByTheMedianClock(t *testing.T) {
	for i := range 6 { // one of them is elected; after orderly stops, the last is the only voter
		eitherWay(t, fmt.Sprint("clock ", i), func(t *testing.T, wrong time.Duration) {
			c := serving(t, 1, 3)
			since := c.Nodes[0].holdsMortals()
			for _, n := range c.Nodes {
				if i < 3 {
					n.PowerOff()
				} else {
					must(t, n.Stop())
				}
			}
			c.setClocks(wrong, c.Nodes[i%3])
			time.Sleep(time.Minute)
			c.ensureAll()
			c.Nodes[0].outlivesMortals(since)
		})
	}
}

func TestBootInThePastSetsNothingBack(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		since := n.holdsMortals()
		must(t, n.Stop())
		c.setClocks(-20*365*24*time.Hour, n)
		c.ensureAll()
		c.stepClocks(0)
		if got := n.readFrom("log", since); got != 2 {
			t.Errorf("a reader from a timestamp gets %d messages, want 2", got)
		}
		n.outlivesMortals(since)
	})
}

func TestLivesAndInstantsSurviveAMoveToAnotherSite(t *testing.T) {
	moves := map[string]func(*sites){
		"restore": func(s *sites) {
			tool{node: s.primary.Nodes[0], dir: s.dir}.create()
			time.Sleep(20 * time.Second)
			tool{node: s.target.Nodes[0], dir: s.dir}.restore(backup.RestoreOptions{})
		},
		"switch": func(s *sites) {
			defer s.follow()()
			s.awaitCut()
			s.mustPromote(standby.PromoteOptions{})
		},
	}
	for name, move := range moves {
		for _, site := range []string{"source", "target"} {
			for _, corrected := range []string{"before", "after", "never"} { // the messages came
				eitherWay(t, name+" "+site+" "+corrected, func(t *testing.T, wrong time.Duration) {
					s := twoSites(t, 1, 1, 1)
					c := s.primary.side(site == "target")
					c.beginAnew(wrong)
					if corrected == "before" {
						c.stepClocks(0)
					}
					since := s.primary.Nodes[0].holdsMortals()
					if corrected == "after" {
						c.stepClocks(0)
					}
					move(s)
					n := s.target.Nodes[0]
					if corrected == "before" || corrected == "after" && site == "target" {
						isAbout(t, "the time of the stream's last message", n.arrivals("log")[2], since.Add(time.Second))
						n.outlivesMortals(since)
					} else {
						time.Sleep(time.Until(since.Add(mortalLife - 5*time.Second)))
						n.holdsInAll("mortal", 3)
						n.holdsInAll("log", 3)
						time.Sleep(40 * time.Second)
						n.holdsInAll("mortal", 0)
					}
				})
			}
		}
	}
}

// createWithoutClocks makes a backup as version 0.5 did.
func (b tool) createWithoutClocks() {
	t, older := b.node.c.t, b.create().Backup
	dir, err := archive.OpenForWriting(b.dir, false)
	must(t, err)
	defer dir.Close()
	older.Clocks = nil
	older.ID, err = dir.NewID(time.Now())
	must(t, errors.Join(err, dir.Commit(older)))
}

func TestDryRunCountsWhatHasExpiredSinceTheBackup(t *testing.T) {
	for _, tc := range []struct {
		wrong time.Duration
		older bool
	}{{2 * time.Hour, false}, {-2 * time.Hour, false}, {-2 * time.Hour, true}, {2 * time.Hour, true}, {0, true}} {
		synctest.Test(t, func(t *testing.T) {
			s := twoSites(t, 1, 1, 1)
			s.primary.beginAnew(tc.wrong)
			s.primary.stepClocks(0)
			since := s.primary.Nodes[0].holdsMortals()
			if from := (tool{node: s.primary.Nodes[0], dir: s.dir}); tc.older {
				from.createWithoutClocks()
			} else {
				from.create()
			}
			foresees := func() (text string) {
				o := backup.RestoreOptions{DryRun: true, OnObstacle: func(one string) { text += one }}
				_, err := tool{node: s.target.Nodes[0], dir: s.dir}.tryRestore(t.Context(), o)
				return fmt.Sprint(text, err)
			}
			time.Sleep(time.Until(since.Add(mortalLife - 5*time.Second)))
			matches(t, fmt.Sprint("the first dry run of ", tc), foresees(), "^<nil>$")
			time.Sleep(10 * time.Second)
			matches(t, fmt.Sprint("the second dry run of ", tc), foresees(), "3 of its 3 messages have expired")
		})
	}
}
