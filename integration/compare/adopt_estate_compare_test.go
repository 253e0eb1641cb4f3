//go:build compare

package compare

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// sideBySide is how many estates share a kill of RabbitMQ, whose start takes longer than all else.
const sideBySide = 5

// TestAdoptEstates moves random estates from RabbitMQ to Warren and back under load, with a kill on either side, and compares every message
// byte for byte. ESTATES is how many, SEED the first.
func TestAdoptEstates(t *testing.T) {
	// With several workers, a RabbitMQ that restarts binds the queues of a hash exchange in any order, and so gives keys other queues.
	t.Setenv("ERL_FLAGS", "-rabbit default_worker_pool_size 1")
	p, c := startSinglePeer(t), cluster.Start(t, 3)
	first := numberFromEnv("SEED", 1)
	for end := first + numberFromEnv("ESTATES", 20); first < end && !t.Failed(); first += sideBySide {
		last := min(first+sideBySide, end) - 1
		t.Run(fmt.Sprint("seeds ", first, " to ", last), func(t *testing.T) { moveEstates(t, p, c, first, last) })
	}
}

// together calls f for all tenants at once, and ends the test if one fails.
func together(t *testing.T, all []*tenant, f func(*tenant)) {
	var running sync.WaitGroup
	for _, v := range all {
		running.Go(func() { f(v) })
	}
	running.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

func moveEstates(t *testing.T, p *singlePeer, c *cluster.Cluster, first, last int) {
	var all []*tenant
	for seed := first; seed <= last; seed++ {
		for i := range 3 {
			all = append(all, &tenant{
				t: t, name: fmt.Sprintf("estate%d-%d", seed, i), random: rand.New(rand.NewPCG(uint64(seed), uint64(i+1))),
				sent: map[string]*sentMessage{}, twice: map[string]int{},
			})
			p.ask(t, "PUT", "vhosts/"+all[len(all)-1].name, "{}")
		}
	}
	for _, v := range all { // one at a time: a busy RabbitMQ 3.8 gives up on a new quorum queue with cluster_not_formed
		p.ask(t, "PUT", "permissions/"+v.name+"/guest", `{"configure":".*","write":".*","read":".*"}`)
		v.with(p.address, v.build)
	}
	together(t, all, func(v *tenant) {
		c.Ctl(1, "adopt", "start", "amqp://guest:guest@"+p.address, "--management", p.management, "--vhost", v.name)
		c.Ctl(1, "set_policy", "-p", v.name, "--apply-to", "classic_queues", "ha", ".", harness.EverywhereInSync)
	})
	together(t, all, func(v *tenant) { v.startLoad(c) })
	random, crash := rand.New(rand.NewPCG(uint64(first), 0)), first/sideBySide%2
	for i, verb := range []string{"switch", "back"} {
		var before, victims, after []*tenant
		for estate := range slices.Chunk(all, 3) {
			n := random.IntN(len(estate))
			for try := 0; try < len(estate) && !estate[n].backlog && i == crash; try++ { // or its move ends before the others begin
				n = (n + 1) % len(estate)
			}
			before, victims, after = append(before, estate[:n]...), append(victims, estate[n]), append(after, estate[n+1:]...)
		}
		move := func(v *tenant) {
			v.move(c, verb)
			if verb == "switch" {
				v.with(c.Address(1), v.inWarren)
			}
		}
		moveWithRetries := func(v *tenant) { v.with(c.Address(1), v.addRetries); move(v) }
		together(t, before, moveWithRetries)
		if i == crash {
			inRabbitMQ := slices.Concat(victims, [][]*tenant{after, before}[i])
			interrupt(c, victims, verb, random, "RabbitMQ", func() {
				together(t, inRabbitMQ, func(v *tenant) { v.with(c.Address(1), v.awaitRetries) })
			}, func(int) { p.crash(t) })
			together(t, victims, move)
		} else {
			for _, v := range victims {
				retry := func() { v.with(c.Address(1), v.addRetries) }
				interrupt(c, []*tenant{v}, verb, random, "the mover", retry, func(mover int) { c.Kill(mover); c.StartNode(mover) })
				move(v)
			}
		}
		together(t, after, moveWithRetries)
	}
	together(t, all, func(v *tenant) {
		v.stopLoad()
		v.compare(c, p.address)
		c.Ctl(1, "delete_vhost", v.name)
		p.ask(t, "DELETE", "vhosts/"+v.name, "")
	})
}

// compare takes all messages from RabbitMQ, and ends the adoption.
func (v *tenant) compare(c *cluster.Cluster, address string) {
	drain := func(ch *amqpclient.Channel) {
		for _, q := range v.queues {
			v.drain(ch, q)
		}
	}
	missing := func() (n int) {
		for _, numbers := range v.missing() {
			n += len(numbers)
		}
		return n
	}
	defer func() {
		v.t.Logf("%s: %d queues, %d messages; twice: %v; missing: %.300s", v.name, len(v.queues), len(v.sent), v.twice, fmt.Sprint(v.missing()))
	}()
	cluster.Eventually(v.t, 3*harness.Hang, "every message of "+v.name+" has arrived", func() bool {
		v.with(address, drain)
		if v.t.Failed() || missing() == 0 {
			return true
		}
		time.Sleep(time.Second / 2) // delayed messages and retries are not due yet
		return false
	})
	cluster.Eventually(v.t, harness.Hang, "the adoption ends", func() bool { return c.Tool("rabbitmqctl", 1, v.command("finish")...).Code == 0 })
	v.with(address, drain)
}

// awaitRetries comes before RabbitMQ is killed, so that no retry is due while it is down. A classic queue dead-letters at most once: when
// RabbitMQ starts, it sends what has expired to a quorum queue that has no leader yet, and those messages are lost without any move.
func (v *tenant) awaitRetries(ch *amqpclient.Channel) {
	for _, name := range v.retried {
		cluster.Eventually(v.t, harness.Hang, v.name+": the retries of "+name+" have come due", func() bool {
			q, err := ch.QueueDeclare(door.QueueDeclare{Name: name + ".retry", Passive: true})
			v.must(err)
			return q.Messages == 0
		})
		if !v.publish(ch, v.message("", name, name, "", 0, nil)) { // nobody confirms a dead letter: this confirm shows that the queue has synced
			v.t.Fatalf("%s: %v", v.name, ch.Err())
		}
	}
}

func (v *tenant) command(verb string) []string {
	args := []string{"adopt", verb, "--vhost", v.name, "--accept", "exchange-types"}
	if strings.HasPrefix(os.Getenv("PEER_VERSION"), "3.8.") { // it goes on listing some connections that have ended
		args = append(args, "--ignore-clients")
	}
	return args
}

// watchedMove is a move that is followed in its mover's log and metrics: a status asks RabbitMQ, and takes longer than a cut.
type watchedMove struct {
	*tenant
	mover, logged, after, count int
	phase                       string
	tool                        *exec.Cmd
	ended                       chan error
}

var phaseBegins = regexp.MustCompile(`adoption phase begins" vhost=(\S+) home=\w+ phase=(\w+)`)

func (w *watchedMove) look(c *cluster.Cluster) {
	log := c.Log(w.mover)
	news := log[w.logged : strings.LastIndexByte(log, '\n')+1]
	w.logged += len(news)
	for _, line := range phaseBegins.FindAllStringSubmatch(news, -1) {
		if line[1] == w.name && (w.phase != "" || line[2] != "settled") {
			w.phase = line[2]
		}
	}
	if w.phase == "copying" {
		w.count = w.moved(c.MetricsAddress(w.mover))
	}
}

func (w *watchedMove) moving() bool { return w.phase == "copying" || w.phase == "cutting" }

// interrupt begins moves, and has a fault happen when all are under way and one has reached its random point. A move that the fault has
// missed is reversed and interrupted again.
func interrupt(c *cluster.Cluster, victims []*tenant, verb string, random *rand.Rand, whom string, prepare func(), fault func(mover int)) {
	t := victims[0].t
	for attempt := 0; len(victims) > 0; attempt++ {
		if attempt == sideBySide {
			t.Fatalf("the kills miss the %s of %s", verb, victims[0].name)
		}
		prepare()
		all := beginMoves(c, victims, verb, random)
		cluster.Eventually(t, 3*harness.Hang, "the moves are under way", func() bool {
			early, due := false, false
			for _, w := range all {
				w.look(c)
				early = early || !w.moving() && w.phase != "settled" && len(w.ended) == 0
				due = due || w.phase != "copying" || w.count >= w.after
			}
			return due && !early
		})
		for _, w := range all {
			_ = w.tool.Process.Kill() // it may have ended
		}
		fault(all[0].mover)
		victims = nil
		for _, w := range all {
			t.Logf("%s: %s is killed during %s: %s, %d messages moved", w.name, whom, verb, w.phase, w.count)
			<-w.ended
			if !w.moving() {
				victims = append(victims, w.tenant)
			}
		}
		together(t, victims, func(v *tenant) { v.move(c, map[string]string{"switch": "back", "back": "switch"}[verb]) })
	}
}

func beginMoves(c *cluster.Cluster, victims []*tenant, verb string, random *rand.Rand) (all []*watchedMove) {
	for _, v := range victims {
		w := &watchedMove{tenant: v, after: random.IntN(1500), ended: make(chan error, 1)}
		cluster.Eventually(v.t, harness.Hang, v.name+" has a mover", func() bool {
			var status []info.Adoption
			said := c.Tool("rabbitmqctl", 1, "adopt", "status", "--vhost", v.name, "--formatter", "json").Stdout
			if json.Unmarshal([]byte(said), &status) == nil && len(status) == 1 && status[0].Node != "" {
				w.mover = c.Index(status[0].Node)
			}
			return w.mover > 0
		})
		all = append(all, w)
	}
	for _, w := range all {
		w.busy.Store(true)
		w.logged = strings.LastIndexByte(c.Log(w.mover), '\n') + 1
		w.tool = c.Shell("exec bin/warren " + strings.Join(w.command(verb), " ") + " -n " + c.Name(1))
		w.must(w.tool.Start())
		go func() { w.ended <- w.tool.Wait() }()
	}
	return all
}

func (v *tenant) moved(metrics string) (n int) {
	r, err := http.Get(metrics + "/metrics")
	v.must(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	v.must(err)
	_, figure, _ := strings.Cut(string(text), `warren_adoption_messages_moved{vhost="`+v.name+`"} `)
	_, _ = fmt.Sscan(figure, &n) // then none have moved
	return n
}

func (v *tenant) move(c *cluster.Cluster, verb string) {
	v.busy.Store(true)
	defer v.busy.Store(false)
	var r cluster.Result
	cluster.Eventually(v.t, 4*harness.Hang, verb+" of "+v.name+" succeeds", func() bool {
		r = c.Tool("rabbitmqctl", 1, v.command(verb)...)
		if r.Code != 0 {
			v.t.Logf("%s: %s exits with %d:\n%s%s", v.name, verb, r.Code, r.Stdout, r.Stderr)
			time.Sleep(time.Second)
		}
		return r.Code == 0
	})
}
