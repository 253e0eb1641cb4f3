//go:build ci

package simulation

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
)

func matches(t *testing.T, what, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Errorf("%s says %q, and should say %s", what, text, pattern)
	}
}

// troubles are the sentences of a queue about its confirms, its work, and the mirrors that it has left out.
func (n *Node) troubles(queue string) string {
	name := admin.ObjectName{VHost: "/", Name: queue}
	ring, err := answer(n, 30*time.Second, admin.Ring, name)
	must(n.c.t, err)
	var all []string
	for _, trouble := range ring.Problems {
		all = append(all, trouble.Text)
	}
	for _, reason := range why.Explain(name, ring) {
		if strings.Contains(reason.Text, "left out") {
			all = append(all, reason.Text)
		}
	}
	return strings.Join(all, " ")
}

// findingLines has a line for each finding of these kinds.
func (n *Node) findingLines(kinds string) (text string) {
	d, err := n.diagnose()
	must(n.c.t, err)
	for _, f := range d.Findings {
		if strings.Contains(kinds, f.Kind) {
			text += fmt.Sprintln(f.Severity, f.Summary, f.Subjects)
		}
	}
	return text
}

const slowKinds = "disk_slow link_slow processor_throttled confirms_slow"

// trickle publishes one message after the other, with a pause after each confirm, until the test ends.
func trickle(t *testing.T, through *Node, queue string, mode uint8, pause time.Duration) {
	ch := through.channel()
	through.c.all.Go(func() {
		for sleep(t.Context(), pause) == nil {
			if d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: mode}); err == nil {
				d.Wait()
			}
		}
	})
}

func setDisks(sync time.Duration, nodes ...*Node) (mend func()) {
	for _, n := range nodes {
		n.disk.setSpeed(Speed{Sync: sync})
	}
	return func() { setDisks(usual.Disk.Sync, nodes...) }
}

func delayLinks(n *Node, latency time.Duration) (mend func()) {
	return n.c.paths(n.touches, func(p *Path, on bool) {
		p.Latency = usual.Path.Latency
		if on {
			p.Latency = latency
		}
	})
}

const keepsMirrors = `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":3}`

func TestStagedSlownessNamesItsCause(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	oneDisk := func(n *Node) func() { return setDisks(38*ms, n) }
	farAway := func(n *Node) func() { return delayLinks(n, 30*ms) }
	for name, tc := range map[string]struct {
		policy      string
		mode        uint8
		slow        func(*Node) func()
		why, doctor string
	}{
		"one disk": {keepsMirrors, rabbit.Persistent, oneDisk, `^Confirms take [34]\d ms\. 3[89] ms of that is the disk of SLOW\.$`,
			`^warning The disk of SLOW is slow \[\{/ q Confirms take .*\n$`},
		"transient messages": {keepsMirrors, rabbit.Transient, oneDisk, `^$`, `^warning The disk of SLOW is slow \[\]\n$`},
		"all disks": {mirrored, rabbit.Persistent, func(n *Node) func() { return setDisks(60*ms, n.c.Nodes...) },
			`^Confirms take 6\d ms\. 6\d ms of that is the disks of rabbit@n1, rabbit@n2 and rabbit@n3, which are about equally slow\.$`,
			`^warning The disks of rabbit@n1, rabbit@n2 and rabbit@n3 are slow \[\{/ q Confirms take .*\n$`},
		"a disk that is left out": {mirrored, rabbit.Persistent, func(n *Node) func() { return setDisks(120*ms, n) },
			`^SLOW was left out because its disk is slow \(a commit of its disk takes 120 ms\)`,
			`^warning The disk of SLOW is slow \[\{/ q Its mirror on SLOW was left out.*\n$`},
		"links": {keepsMirrors, rabbit.Persistent, farAway, `^Confirms take 6\d ms\. 6\d ms of that is the links of SLOW\.$`,
			`^warning The links of SLOW are slow \[\{/ q Confirms take .*\n$`},
		"links that are left out": {mirrored, rabbit.Persistent, farAway, `^SLOW was left out because its link is slow \(a round trip to it takes 60 ms\)`,
			`^warning The links of SLOW are slow \[\{/ q Its mirror on SLOW was left out.*\n$`},
	} {
		t.Run(name, func(t *testing.T) {
			inThree(t, usual, tc.policy, func(t *testing.T, _ *Cluster, asked, master, slow *Node) {
				says := func(when, why, doctor string) {
					matches(t, when+", why", asked.troubles("q"), strings.ReplaceAll(why, "SLOW", slow.Name()))
					matches(t, when+", the doctor", asked.findingLines(slowKinds), strings.ReplaceAll(doctor, "SLOW", slow.Name()))
				}
				trickle(t, master, "q", tc.mode, 40*ms)
				time.Sleep(20 * time.Second)
				says("before", `^$`, `^$`)
				mend := tc.slow(slow)
				time.Sleep(time.Minute)
				says("meanwhile", tc.why, tc.doctor)
				mend()
				time.Sleep(30 * time.Second)
				says("after the cure", `^$|(link is slow|disk was slow \(.* now takes \d ms\)); the master tries`, `^$`)
				time.Sleep(15 * time.Second)
				says("in the end", `^$`, `^$`)
			})
		})
	}
}

func TestStagedHarmlessSlownessDrawsNoWarning(t *testing.T) {
	t.Parallel()
	t.Run("one stall", func(t *testing.T) {
		inThree(t, usual, keepsMirrors, func(t *testing.T, _ *Cluster, asked, master, other *Node) {
			trickle(t, master, "q", rabbit.Persistent, time.Second)
			time.Sleep(20 * time.Second)
			time.AfterFunc(2*time.Second, other.disk.hang())
			for range 8 {
				time.Sleep(4 * time.Second)
				matches(t, "the cluster", asked.troubles("q")+asked.findingLines(slowKinds), `^$`)
			}
		})
	})
	t.Run("distance", func(t *testing.T) {
		far := Options{Path: Path{Latency: 15 * time.Millisecond}, Disk: usual.Disk}
		inThree(t, far, mirrored, func(t *testing.T, _ *Cluster, asked, _, other *Node) {
			trickle(t, other, "q", rabbit.Persistent, time.Second)
			time.Sleep(30 * time.Second)
			matches(t, "why", asked.troubles("q"), `75 ms of that is the links between rabbit@n1, rabbit@n2 and rabbit@n3`)
			matches(t, "the doctor", asked.findingLines(slowKinds), `^note The links between .*\n$`)
		})
	})
}

func TestStagedTimesReachMetricsAndCharts(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, _ *Cluster, asked, master, _ *Node) {
		ch := master.channel()
		for range 7 {
			confirmTime(t, ch)
		}
		time.Sleep(15 * time.Second)
		page := master.page(":15692/metrics")
		for _, line := range []string{
			`confirm_seconds_bucket\{le="0.0025"\} 0`, `confirm_seconds_bucket\{le="0.1"\} 7`, `confirm_seconds_count 7`,
			`disk_commit_seconds_bucket\{le="0.0025"\} 0`, `disk_commit_seconds_bucket\{le="0.005"\} [1-9]\d*`,
			`metadata_commit_seconds_count [1-9]\d*`, `link_round_trip_seconds_bucket\{peer="` + asked.Name() + `",le="0.0025"\} [1-9]\d*`,
			`metadata_elections_total [1-9]\d*`, `store_live_bytes [1-9]\d*`,
		} {
			if !regexp.MustCompile(`(?m)^warren_` + line + `$`).MatchString(page) {
				t.Errorf("the metrics lack %s", line)
			}
		}
		var node struct {
			Vitals map[string]chartedFigure `json:"warren_vitals"`
		}
		asked.requestJSON("GET", "nodes/"+master.Name()+"?node_stats_age=60&node_stats_incr=5", "", &node)
		if count, micros := node.Vitals["confirms_details"].newest(), node.Vitals["confirms_micros_details"].newest(); count != 7 || micros < 7*4000 {
			t.Errorf("the chart has %d confirms in %d µs", count, micros)
		}
	})
}

type chartedFigure struct{ Samples []struct{ Sample int64 } }

func (f chartedFigure) newest() int64 {
	if len(f.Samples) == 0 {
		return -1
	}
	return f.Samples[0].Sample
}

// workCase is a queue that gets two messages a second, or only the first few.
type workCase struct {
	args    rabbit.Table
	first   int
	fails   func(delivery int) bool // nil: it has no consumer
	requeue bool
	// prefetch limits the worker, and one that stops gives all back.
	prefetch int
	stops    bool
	says     string
}

func workCases() map[string]workCase {
	always := func(int) bool { return true }
	slowly := func(int) bool { return !(<-time.After(time.Second / 4)).IsZero() }
	into := func(queue string, more ...any) rabbit.Table {
		args := rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
		for i := 0; i < len(more); i += 2 {
			args[more[i].(string)] = more[i+1]
		}
		return args
	}
	const everything = `^Queue '\w+' has rejected everything since 00:00 UTC: 1\d\d messages`
	return map[string]workCase{
		"payments":   {args: into("dead"), fails: always, says: everything + `\.$`},
		"careless":   {fails: always, says: everything + `; it has no dead letter exchange, so 1\d\d were dropped\.$`},
		"batch":      {args: into("dead"), first: 150, fails: always, says: `everything since 00:00 UTC \(the last .* ago\): 150 messages\.$`},
		"mostly":     {args: into("dead"), fails: func(i int) bool { return i%30 > 0 }, says: `nearly everything since 00:00 UTC: 1\d\d of 1\d\d messages\.$`},
		"patient":    {args: rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 600_000}, fails: always, requeue: true, says: everything},
		"looping":    {prefetch: 1, fails: slowly, requeue: true, says: `has rejected everything since 00:00 UTC: 1 message\.$`},
		"onlyPoison": {first: 1, fails: slowly, requeue: true},
		"stopping":   {first: 150, stops: true, fails: always},
		"few":        {args: into("dead"), fails: func(i int) bool { return i%5 == 0 }},
		"secondTry":  {fails: func(i int) bool { return i%2 == 1 }, requeue: true},
		"poisoned":   {args: into("waiting"), first: 3, fails: always},
		"waiting":    {args: into("poisoned", "x-message-ttl", 2000), first: 1},
		"rung1":      {args: into("rung2", "x-message-ttl", 2000)},
		"rung2":      {args: into("dead", "x-message-ttl", 4000), first: 1},
		"dead":       {first: 1},
		"latest":     {args: rabbit.Table{"x-max-length": 5}, first: 8, says: `^The queue is full, and drops its oldest messages \(3 so far\)\.$`},
		"justFull":   {args: rabbit.Table{"x-max-length": 5}, first: 5},
		"tiny":       {args: rabbit.Table{"x-max-length": 1, "x-overflow": "reject-publish"}, first: 1, says: `full, and refuses new messages`},
		"refused":    {args: into("tiny", "x-message-ttl", 100), says: `^The dead letters of 'refused' are refused, and 1\d\d were dropped`},
		"typo": {args: rabbit.Table{"x-message-ttl": 100, "x-dead-letter-exchange": "nowhere"}, first: 1,
			says: `have no route, and 1 was dropped .*: the exchange 'nowhere' does not exist\.$`},
		"jobs": {args: into("failed", "x-queue-type", "quorum", "x-delivery-limit", 1), fails: always, requeue: true,
			says: everything + `\. The dead letters of 'jobs' have no route, and 1\d\d were dropped since 00:00 UTC: there is no queue 'failed'\.$`},
	}
}

func (w workCase) start(t *testing.T, n *Node, queue string, fixed *atomic.Bool) {
	ch := n.channel()
	for range w.first {
		must(t, ch.Publish("", queue, false, false, rabbit.Publishing{}))
	}
	if w.first == 0 {
		trickle(t, n, queue, rabbit.Transient, time.Second/2)
	}
	if w.fails == nil {
		return
	}
	must(t, ch.Qos(w.prefetch, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must(t, err)
	if w.stops {
		for range w.first {
			<-deliveries
		}
		must(t, errors.Join(ch.Nack(0, true, true), ch.Close()))
	}
	n.c.all.Go(func() {
		for d := range deliveries { // the sentence would show an error
			if !fixed.Load() && w.fails(int(d.DeliveryTag)) {
				_ = d.Reject(w.requeue)
			} else {
				_ = d.Ack(false)
			}
		}
	})
}

func TestStagedFailingWorkIsNamed(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		var fixed atomic.Bool
		cases, ch, asked := workCases(), c.Nodes[0].channel(), c.Nodes[2]
		for queue, w := range cases {
			declareQueue(t, ch, queue, w.args)
		}
		for queue, w := range cases {
			w.start(t, c.Nodes[1], queue, &fixed)
		}
		time.Sleep(40 * time.Second)
		matches(t, "early on, the doctor", asked.findingLines("consumers_failing"), `^$`)
		time.Sleep(40 * time.Second)
		for queue, w := range cases {
			if w.says == "" {
				w.says = `^$`
			}
			matches(t, queue, asked.troubles(queue), w.says)
		}
		const kinds = "consumers_failing dead_letters_dropped"
		matches(t, "the doctor", asked.findingLines(kinds), `^warning 7 queues get no work done .*\nwarning 3 queues drop their dead letters .*\n$`)
		if c.alarming("rejecting_since_timestamp_seconds", "payments") == 0 || c.alarming("dead_letters_dropping", "typo") != 1 {
			t.Error("the alerts have nothing to go by")
		}
		var overview struct {
			Totals struct {
				Delayed chartedFigure `json:"messages_delayed_details"`
			} `json:"queue_totals"`
		}
		asked.requestJSON("GET", "overview?lengths_age=60&lengths_incr=5", "", &overview)
		if n := overview.Totals.Delayed.newest(); n < 130 || n > 170 {
			t.Errorf("the overview's chart has %d delayed messages", n)
		}

		declareQueue(t, ch, "failed", nil)
		must(t, ch.ExchangeDeclare("nowhere", "fanout", true, false, false, false, nil))
		matches(t, "without a binding, typo", asked.troubles("typo"), `the exchange 'nowhere' routes the key 'typo' to no queue`)
		must(t, ch.QueueBind("dead", "", "nowhere", false, nil))
		matches(t, "with routes, the doctor", asked.findingLines("dead_letters_dropped"), `^warning 1 queue drops its dead letters \[\{/ refused `)
		fixed.Store(true)
		must(t, ch.Publish("", "batch", false, false, rabbit.Publishing{}))
		for _, queue := range []string{"tiny", "latest"} {
			workCase{first: 1, fails: func(int) bool { return false }}.start(t, asked, queue, &fixed)
		}
		time.Sleep(20 * time.Second)
		matches(t, "with good workers, the doctor", asked.findingLines("consumers_failing"), `^$`)
		time.Sleep(45 * time.Second)
		for queue := range cases {
			matches(t, "in the end, "+queue, asked.troubles(queue), `^$`)
		}
		if c.alarming("rejecting_since_timestamp_seconds", "payments") != 0 || asked.findingLines(kinds) != "" {
			t.Error("a warning has outlived its cure")
		}
	})
}

// Both nodes of a queue are killed while its last message is on one disk only, and that one returns late.
func TestStagedUnconfirmedEndReturnsAndIsNoLoss(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		other, master, mirror := c.roles()
		must(t, setPolicy(master, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.store("confirmed")
		ch := master.channel()
		mend := master.disk.hang()
		must(t, ch.Publish("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte("open")}))
		time.Sleep(50 * time.Millisecond)
		for _, n := range c.Nodes {
			n.Kill()
		}
		mend()
		master.Start()
		other.Start()
		master.delivers("confirmed")
		mirror.Start()
		time.Sleep(10 * time.Second)
		master.delivers("open")
		if c.alarming("messages_lost", "q") != 0 || c.alarming("messages_in_doubt", "q") != 0 {
			t.Error("the queue's metrics count a message that has returned")
		}
		if page := mirror.page(":15692/metrics"); !strings.Contains(page, "\nwarren_messages_lost_total 0\n") ||
			!strings.Contains(page, "\nwarren_last_loss_timestamp_seconds 0\n") {
			t.Error("the critical alert would fire")
		}
		c.reportedHealthy()
	})
}

func TestStagedDiskAlarmNamesTheQuarantine(t *testing.T) {
	t.Parallel()
	o := usual
	o.Configure = keepNothing
	inThree(t, o, mirrored, func(t *testing.T, _ *Cluster, asked, master, away *Node) {
		master.seesInSync(2)
		master.store(strings.Repeat("x", 2<<20))
		away.Kill()
		_, err := master.channel().QueueDelete("q", false, false, false)
		must(t, err)
		away.Start()
		time.Sleep(30 * time.Second)
		insist(away, admin.SetDiskFreeLimit, admin.Threshold{Absolute: 1 << 50})
		time.Sleep(10 * time.Second)
		d, err := asked.diagnose()
		must(t, err)
		matches(t, "the doctor", fmt.Sprint(d.Findings), `deleted queues take 2.0 MiB in its quarantine.* salvage`)
	})
}
