//go:build ci

package broker

import (
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/clients"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestStartingNodeKnowsTheQuotaBeforeItsFirstClient(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].besideTenant()
		n[0].client().declare("q", nil).publish("q", strings.Repeat(kilobyte, 14))
		for _, restarted := range [][]*member{n[1:2], n[:1], n} { // another node, the queue's own, and all
			stopAll(restarted...)
			for _, m := range restarted {
				m.launch()
			}
			first := restarted[0]
			c, err := first.logIn("guest", "/")
			for end := time.Now().Add(time.Minute); err != nil && time.Now().Before(end); c, err = first.logIn("guest", "/") {
				time.Sleep(time.Millisecond)
			}
			must.Succeed(t, err)
			confirm := c.send("nowhere", "")
			time.Sleep(10 * time.Second)
			if confirm.Acked() {
				t.Errorf("after a start of %d nodes, %s has taken a publish", len(restarted), first.name)
			}
		}
	})
}

// A sensor or a script that publishes without confirms and leaves loses nothing by an alarm.
func TestAlarmDropsNoPublishOfAnEndedConnection(t *testing.T) {
	for _, protocol := range info.ProtocolLabels() {
		if !strings.Contains(strings.ToLower(protocol), "mqtt") && !strings.Contains(strings.ToLower(protocol), "stomp") {
			continue
		}
		t.Run(protocol, func(t *testing.T) {
			inCluster(t, 1, allPorts, func(t *testing.T, n []*member) {
				r := ruleTest{T: t, member: n[0], protocol: protocol}
				r.do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}})
				r.permit(".*", ".*", ".*")
				r.q = r.provide("q", rabbit.Table{})
				writer, sent := r.connect(), make(chan error, 1)
				r.memory.Store(2 << 30)
				until(t, "there is an alarm", func() bool { return r.Alarms.All() != 0 })
				time.Sleep(time.Second)
				go func() { sent <- writer.send(r.toQ()) }()
				time.Sleep(time.Second)
				r.Clients.Close(r.Context(), clients.Selection{User: "app", Reason: "go away"}, r.config.Node)
				time.Sleep(timeout)
				_ = next(t, sent) // nobody is left to be told
				r.memory.Store(0)
				until(t, "the alarm is over", func() bool { return r.Alarms.All() == 0 })
				r.client().empties(r.q, "x")
			})
		})
	}
}
