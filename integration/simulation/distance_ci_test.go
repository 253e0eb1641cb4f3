//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/door/mqtt/mqtttest"
	mqtt "warren/dataplane/door/mqtt/packet"
)

// A mirror that is a second away answers late, but is not silent.
func TestStagedDistantMirrorIsNotSilent(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, _, far := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		ch := leader.channel()
		declareQueue(t, ch, "q", nil)
		c.delay(far.touches, farthest)
		time.Sleep(5 * time.Second)
		for range 10 {
			confirmOne(t, ch, "q")
			time.Sleep(1300 * time.Millisecond)
		}
		if strings.Contains(c.log.text(), "it does not answer") {
			t.Error("the mirror was taken for a silent one")
		}
	})
}

// All that clients and operators do works with a node that is a second away, through it and through the others.
func TestStagedDistantNode(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		far, near, third := c.roles() // it leads at first
		far.putPolicy("all", "^q", 0, mirrored)
		c.delay(far.touches, farthest)
		round := 0
		works := func(when string, nodes ...*Node) {
			c.Note(when)
			for _, n := range nodes {
				round++
				user := admin.Credentials{Name: fmt.Sprint("user", round), Password: "first"}
				ch := n.channel()
				must(t, order(n, admin.AddUser, user))
				must(t, order(n, admin.ChangePassword, user))
				must(t, order(n, admin.DeleteUser, admin.ObjectName{Name: user.Name}))
				declareTopology(t, ch, fmt.Sprint("q", round))
				confirmOne(t, ch, fmt.Sprint("q", round))
				_, err := ch.QueueDelete(fmt.Sprint("q", round), false, false, false)
				must(t, err)
				subscribeDevice(t, n.device(withWill("lamp")), "topic")
			}
		}
		time.Sleep(30 * time.Second)
		if leader, _, _ := c.roles(); leader == far {
			t.Error("the distant node still leads")
		}
		before := len(c.log.text())
		works("all are up", near, far)
		if since := c.log.text()[before:]; strings.Contains(since, "level=WARN") || strings.Contains(since, "level=ERROR") {
			t.Error("a node complains of a healthy cluster")
		}

		leader, _, _ := c.roles()
		survivor := map[*Node]*Node{near: third, third: near}[leader]
		leader.Kill()
		time.Sleep(15 * time.Second)
		works("the majority needs the distant node", survivor, far)
		leader.Start()
		time.Sleep(20 * time.Second)

		must(t, far.Stop())
		far.Start()
		time.Sleep(20 * time.Second)
		works("it has restarted", far)
		far.wipe()
		far.ensure()
		time.Sleep(time.Minute)
		works("it has joined with an empty disk", far)
		c.reportedHealthy()
	})
}

// Each step of a rolling restart does its work at once, on the distant node and beside it.
func TestStagedRollingRestartWithDistantNode(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, near, far := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		for i := range 3 {
			declareQueue(t, far.channel(), fmt.Sprint("q", i), nil)
		}
		c.delay(far.touches, farthest)
		time.Sleep(10 * time.Second)
		restart := func(n *Node) {
			must(t, order(n, admin.Drain, admin.None{}))
			for i := range 3 {
				if leader.ring(fmt.Sprint("q", i)).Master == n.Name() {
					t.Errorf("the master of q%d is on the drained %s", i, n.Name())
				}
			}
			must(t, n.Stop())
			n.Start()
			for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
				if s, err := answer(n, time.Second, admin.Status, admin.None{}); err == nil && s.Running {
					return
				} else if time.Since(began) > time.Minute {
					t.Fatalf("%s does not start: %v", n.Name(), err)
				}
			}
		}
		for _, n := range []*Node{far, near} {
			restart(n)
			if masters, stayed := n.spread(); masters[near.Name()] != 1 || masters[far.Name()] != 1 || stayed != "" {
				t.Errorf("after the restart of %s the masters are %v; %s", n.Name(), masters, stayed)
			}
		}
		for _, asked := range []*Node{far, near} {
			restart(near)
			d, err := asked.diagnose()
			must(t, err)
			for _, f := range d.Findings {
				if f.Kind == "node_down" {
					t.Errorf("the doctor of %s says: %s", asked.Name(), f.Summary)
				}
			}
			time.Sleep(20 * time.Second)
		}
		if strings.Contains(c.log.text(), "master transfer timed out") {
			t.Error("a move was taken back")
		}
	})
}

func TestStagedRebalanceSaysWhatStayed(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n, _, _ := c.roles()
		ch := n.channel()
		for _, name := range []string{"q1", "q2"} {
			declareQueue(t, ch, name, nil)
			confirmOne(t, ch, name)
		}
		n.putPolicy("all", "^q", 0, `{"ha-mode":"all","ha-sync-mode":"manual"}`)
		want := n.Name() + " keeps 2 masters, and its share is 1: the mirror of queue 'q1'"
		if _, stayed := n.spread(); !strings.HasPrefix(stayed, want) {
			t.Errorf("it says %q", stayed)
		}
	})
}

// A client gives up on a silent node and connects to another one. A client that sends all and closes is still served.
func TestStagedAbandonedConnectClaimsNothing(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, healthy, silent := c.roles()
		watcher := healthy.device(withWill("watcher"))
		subscribeDevice(t, watcher, "#")
		logins := []mqtt.Login{sensor("clean"), {ClientID: "lasting"}, withWill("will"), sensor("hasty")}
		var sockets []*mqtttest.Client
		for range logins {
			nc, err := c.client.Dial(t.Context(), "tcp", fmt.Sprint(silent.Machine.Name, ":", mqttPort))
			must(t, err)
			sockets = append(sockets, mqtttest.New(nc, mqtt.V311))
		}
		resume := silent.suspend()
		for i, login := range logins {
			login.Version = mqtt.V311
			must(t, sockets[i].Send(&mqtt.Packet{Type: mqtt.Connect, Login: &login}))
			if login.ClientID == "hasty" {
				must(t, sockets[i].Send(&mqtt.Packet{Type: mqtt.Publish, Topic: "reading"}))
				must(t, sockets[i].Send(&mqtt.Packet{Type: mqtt.Disconnect}))
			}
			sockets[i].Close()
		}
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, resume)
		var devices []*mqtttest.Client
		for _, login := range logins[:3] {
			devices = append(devices, healthy.device(login))
		}
		time.Sleep(5 * time.Second)
		for i, device := range devices {
			if _, err := device.Ask(t.Context(), &mqtt.Packet{Type: mqtt.PingReq}, mqtt.PingResp); err != nil {
				t.Errorf("the newer connection of %s has ended: %v", logins[i].ClientID, err)
			}
		}
		if got := len(watcher.Messages); got != 1 || (<-watcher.Messages).Topic != "reading" {
			t.Errorf("%d messages have come, want only the reading", got)
		}
	})
}

// A silent follower holds up nobody who does not need it, at any moment until it is declared down, and although other
// clients wait for it.
func TestStagedSilentFollowerDelaysNobodyElse(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, healthy, silent := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		must(t, order(leader, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-connections":1000}`}))
		ch := healthy.channel()
		const steps = 20
		for i := range steps { // each is idle until its moment
			declareTopology(t, leader.channel(), fmt.Sprint("q", i))
			declareTopology(t, ch, fmt.Sprint("q-used", i))
		}
		leader.device(withWill("makes the table"))
		adder, remover := leader.channel(), leader.channel()
		declareQueue(t, remover, "doomed", nil)
		time.Sleep(15 * time.Second)
		must(t, adder.ExchangeDeclare("newest", "fanout", true, false, false, false, nil)) // no heartbeat tells of it
		defer silent.suspend()()
		c.all.Go(func() { _, _ = adder.QueueDeclare("", false, true, true, false, nil) })
		var waits sync.WaitGroup
		waits.Go(func() {
			if d := took(func() { _, _ = remover.QueueDelete("doomed", false, false, false) }); d > 1200*time.Millisecond {
				t.Errorf("a removal took %v", d)
			}
		})
		for i := range steps {
			for name, do := range map[string]func(ch *rabbit.Channel){
				"connecting": func(*rabbit.Channel) {},
				"a passive declaration": func(ch *rabbit.Channel) {
					must(t, ch.ExchangeDeclarePassive("newest", "fanout", true, false, false, false, nil))
				},
				"declaring again":    func(ch *rabbit.Channel) { declareTopology(t, ch, fmt.Sprint("q", i)) },
				"a confirm":          func(ch *rabbit.Channel) { confirmOne(t, ch, fmt.Sprint("q-used", i)) },
				"a sensor's CONNECT": func(*rabbit.Channel) { healthy.device(sensor(fmt.Sprint("sensor", i))) },
			} {
				waits.Go(func() {
					var ch *rabbit.Channel
					if d := max(took(func() { ch = healthy.channel() }), took(func() { do(ch) })); d > 250*time.Millisecond {
						t.Errorf("at step %d, %s took %v", i, name, d)
					}
				})
			}
			time.Sleep(220 * time.Millisecond)
		}
		waits.Wait()
	})
}
