//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/mqtttest"
	mqtt "warren/dataplane/door/mqtt/packet"
)

func isConnected(t *testing.T, c *mqtttest.Client) bool {
	_, err := c.Ask(t.Context(), &mqtt.Packet{Type: mqtt.PingReq}, mqtt.PingResp)
	return err == nil
}

// hold has what a node sends and is sent arrive only after so long. Its own clients do not notice.
func (n *Node) hold(lasts time.Duration) {
	time.AfterFunc(lasts, n.c.paths(n.touches, func(p *Path, on bool) { p.Held = on }))
}

// Only a client without a will, of which nothing is stored, is let in before a silent node has ended its older
// connection.
func TestStagedClaimAtASilentNode(t *testing.T) {
	t.Parallel()
	const silence = 1500 * time.Millisecond
	for name, c := range map[string]struct {
		older, newer      mqtt.Login
		subscribed, early bool
	}{
		"nothing is stored":   {sensor("a"), sensor("a"), false, true},
		"it has a will":       {sensor("a"), withWill("a"), false, false},
		"a will is stored":    {withWill("a"), sensor("a"), false, false},
		"a session is stored": {mqtt.Login{ClientID: "a"}, sensor("a"), true, false},
	} {
		for _, hasTable := range []bool{false, true} {
			stageOn(t, 3, func(t *testing.T, cluster *Cluster) {
				leader, healthy, silent := cluster.roles()
				name := fmt.Sprintf("%s (the silent node has the table: %v)", name, hasTable)
				map[bool]*Node{false: leader, true: silent}[hasTable].device(withWill("makes the table"))
				older := silent.device(c.older)
				if c.subscribed {
					subscribeDevice(t, older, "topic")
				}
				time.Sleep(time.Second)
				began := time.Now()
				silent.hold(silence)
				newer := healthy.device(c.newer)
				if d := time.Since(began); c.early && d > 250*time.Millisecond || !c.early && d < silence {
					t.Errorf("%s: the CONNACK came after %v", name, d)
				}
				subscribeDevice(t, newer, "topic")
				if time.Since(began) < silence {
					t.Errorf("%s: the subscription has not waited", name)
				}
				if isConnected(t, older) || !isConnected(t, newer) {
					t.Errorf("%s: the newer connection is not the only one", name)
				}
			})
		}
	}
}

// An eviction that was held up ends the older connection although its own has gone, and spares a newer one.
func TestStagedLateEviction(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, healthy, silent := c.roles()
		older := silent.device(sensor("gone"))
		silent.hold(1500 * time.Millisecond)
		leaveDevice(t, healthy.device(sensor("gone")))
		between := healthy.device(sensor("moves"))
		began := time.Now()
		newest := silent.device(sensor("moves"))
		if time.Since(began) < time.Second {
			t.Error("a node that hears no majority has let a client in")
		}
		time.Sleep(2 * time.Second)
		if isConnected(t, older) || isConnected(t, between) || !isConnected(t, newest) {
			t.Error("the newest connections are not the only ones")
		}
	})
}

// The older connection subscribes on the silent node after the newer one was told that there is no session.
func TestStagedLateSessionIsDiscarded(t *testing.T) {
	t.Parallel()
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, healthy, silent := c.roles()
		meter := mqtt.Login{ClientID: "meter"}
		older := silent.device(meter)
		resume := c.paths(func(from, to string) bool { return healthy.touches(from, to) && silent.touches(from, to) },
			func(p *Path, on bool) { p.Held = on })
		newer := healthy.device(meter)
		time.AfterFunc(time.Second, resume)
		must(t, older.Send(&mqtt.Packet{Type: mqtt.Subscribe, Filters: []mqtt.Filter{{Text: "old", QoS: 1}}}))
		subscribeDevice(t, newer, "new")
		publisher := leader.device(sensor("publisher"))
		for _, topic := range []string{"old", "new"} {
			must(t, publisher.Publish(t.Context(), &mqtt.Packet{Type: mqtt.Publish, Topic: topic, QoS: 1}))
		}
		if m := <-newer.Messages; m == nil || m.Topic != "new" {
			t.Errorf("the newer connection gets %+v", m)
		}
	})
}
