package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/queues/messageadmin"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

var kilobyte = strings.Repeat("x", 1000)

// besideTenant gives "/" a quota with room for ten messages of a kilobyte. It returns a check that a client of another virtual host
// is served and was never blocked.
func (m *member) besideTenant() (undisturbed func()) {
	m.do(&state.AddVhost{Name: "other"},
		&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "other", Configure: ".*", Write: ".*", Read: ".*"}},
		&state.SetVhostLimits{Vhost: "other", Limits: []state.Limit{{Name: state.LimitBytes, Value: 1 << 20}}},
		&state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitBytes, Value: 13_500}}})
	c, err := m.logIn("guest", "other")
	must.Succeed(m.t, err)
	blocked := c.declare("own", nil).conn.NotifyBlocked(make(chan rabbit.Blocking, 8))
	return func() {
		m.t.Helper()
		next(m.t, c.send("own", kilobyte).Done())
		if len(blocked) > 0 {
			m.t.Fatalf("the other tenant is told %+v", <-blocked)
		}
	}
}

func obeysQuota(r ruleTest) {
	undisturbed := r.besideTenant()
	writer, sent := r.connect(), make(chan error, 20)
	go func() {
		for range cap(sent) {
			time.Sleep(150 * time.Millisecond)
			sent <- writer.send(letter{key: r.q, body: kilobyte})
		}
	}()
	for range 10 {
		time.Sleep(time.Second / 2)
		undisturbed()
	}
	if n := len(sent); n < 11 || n > 13 {
		r.Errorf("%d kilobytes were confirmed", n)
	}
	reader := r.client()
	for range cap(sent) {
		must.Succeed(r.T, next(r.T, sent))
		must.Succeed(r.T, reader.take(r.q).Ack(false))
	}
}

// dropsBlockedPublish: clients that give up and connect again would otherwise fill a virtual host beyond any quota.
func dropsBlockedPublish(r ruleTest) {
	r.client().publish(r.q, "before")
	r.do(&state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitBytes, Value: 1}}})
	until(r.T, "the quota blocks", func() bool { q := r.Quotas.Of("/"); return q != nil && q.Blocked })
	time.Sleep(time.Second)
	writer, sent := r.connect(), make(chan error, 1)
	go func() { sent <- writer.send(r.toQ()) }()
	time.Sleep(time.Second)
	r.Clients.Close(r.Context(), clients.Selection{User: "app", Reason: "go away"}, r.config.Node)
	time.Sleep(timeout)
	if next(r.T, sent) == nil {
		r.Error("the message is confirmed")
	}
	r.client().empties(r.q, "before")
}

func obeysPause(r ruleTest) {
	reader, got := r.connect(), make(chan struct{}, 1)
	must.Succeed(r.T, reader.consume(r.q))
	r.do(&state.PauseQueue{Vhost: "/", Queue: r.q, On: true})
	must.Succeed(r.T, r.connect().send(r.toQ()))
	go func() { r.gets(reader, "x"); got <- struct{}{} }()
	time.Sleep(2 * time.Second)
	if len(got) > 0 {
		r.Error("a paused queue has delivered")
	}
	r.do(&state.PauseQueue{Vhost: "/", Queue: r.q})
	next(r.T, got)
}

func TestQuotaHoldsAShovelThroughAFailover(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		undisturbed := n[0].besideTenant()
		n[2].client().declare("ha.to", nil)
		n[0].awaitMirrors("ha.to", 2)
		n[0].do(&state.SetParameter{Vhost: "other", Component: parameter.ComponentShovel, Name: "s",
			Value: `{"src-uri":"amqp:///other","src-queue":"own","dest-uri":"amqp:///%2F","dest-queue":"ha.to"}`})
		flood := func() {
			for range 20 {
				time.Sleep(time.Second / 4)
				undisturbed()
			}
			if q := n[1].Quotas.Of("/"); !q.Blocked || q.Used < 13_500 || q.Used > 15_000 { // eleven messages
				t.Fatalf("the quota stands at %+v", q)
			}
		}
		flood()
		stopAll(n[2])
		flood()
		c := n[1].client()
		blocked := c.conn.NotifyBlocked(make(chan rabbit.Blocking, 8))
		c.send("nowhere", "")
		if !strings.Contains(next(t, blocked).Reason, "max-bytes of 13500") {
			t.Error("the publisher is not told why")
		}
		deliveries := n[0].client().consume("ha.to")
		for range 40 {
			must.Succeed(t, next(t, deliveries).Ack(false))
		}
		until(t, "the block ends", func() bool { return !n[1].Quotas.Of("/").Blocked })
		c.publish("ha.to", kilobyte)
		until(t, "the message counts", func() bool { return n[1].Quotas.Of("/").Used > 0 })
		_, err := c.QueueDelete("ha.to", false, false, false)
		must.Succeed(t, err)
		until(t, "a deleted queue does not count", func() bool { return n[1].Quotas.Of("/").Used == 0 })
	})
}

func TestQuotaCountsMoreThanBodies(t *testing.T) {
	headers := rabbit.Table{"h": kilobyte}
	for name, c := range map[string]struct {
		m           rabbit.Publishing
		key         string
		least, most int
	}{
		"persistent headers": {rabbit.Publishing{Headers: headers, DeliveryMode: rabbit.Persistent}, "", 11, 12},
		"transient headers":  {rabbit.Publishing{Headers: headers}, "", 11, 12},
		"routing keys":       {rabbit.Publishing{}, kilobyte[:250], 25, 28},
		"empty messages":     {rabbit.Publishing{}, "", 48, 53},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 1, "", func(t *testing.T, n []*member) {
				undisturbed, flood := n[0].besideTenant(), n[0].client().declare("q", nil)
				must.Succeed(t, flood.QueueBind("q", "", "amq.fanout", false, nil))
				sent := 0
				for time.Sleep(2 * time.Second); sent < 100 && !n[0].Quotas.Of("/").Blocked; sent++ {
					must.Succeed(t, flood.Publish("amq.fanout", c.key, false, false, c.m))
					time.Sleep(time.Second / 2)
				}
				undisturbed()
				if sent < c.least || sent > c.most {
					t.Errorf("the quota has taken %d messages", sent)
				}
				_, err := n[0].client().QueuePurge("q", false)
				must.Succeed(t, err)
				until(t, "nothing counts any more", func() bool { return n[0].Quotas.Of("/").Used == 0 })
			})
		})
	}
}

func TestPauseSurvivesMovesAndRestarts(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha.q", rabbit.Table{"x-max-length": 1, "x-overflow": "reject-publish"}).publish("ha.q", "before")
		n[0].awaitMirrors("ha.q", 2)
		c := n[1].client()
		deliveries := c.consume("ha.q")
		held := next(t, deliveries)
		n[0].do(&state.PauseQueue{Vhost: "/", Queue: "ha.q", On: true})
		must.Succeed(t, held.Ack(false))
		c.publish("ha.q", "during")
		excess := c.send("ha.q", "too many")
		next(t, excess.Done())
		if excess.Acked() {
			t.Error("the length limit does not hold")
		}
		stopAll(n[0])
		select {
		case d := <-deliveries:
			t.Errorf("the consumer is cancelled, or gets %q", d.Body)
		case <-time.After(3 * time.Second):
		}
		startAll(n[0])
		stopAll(n...)
		startAll(n...)
		n[0].awaitMirrors("ha.q", 2)
		n[0].client().empties("ha.q")
		n[0].do(&state.PauseQueue{Vhost: "/", Queue: "ha.q"})
		n[0].client().empties("ha.q", "during")
	})
}

func TestDrainSpreadsItsMasters(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		stopAll(n[2]) // so that its mirrors are the youngest
		for i := range 6 {
			n[i/5].client().declare(fmt.Sprint("ha.", i), nil)
		}
		startAll(n[2])
		for i := range 6 {
			n[0].awaitMirrors(fmt.Sprint("ha.", i), 2)
		}
		must.Succeed(t, n[0].Maintenance.Drain(t.Context()))
		masters := map[string]int{}
		for i := range 6 {
			masters[n[0].queue(fmt.Sprint("ha.", i)).Master]++
		}
		if masters[n[1].cfg.Node] != 3 || masters[n[2].cfg.Node] != 3 {
			t.Errorf("the masters are %v", masters)
		}
	})
}

func TestQuotaHoldsUpImportsAndNoMove(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		m := n[0]
		m.besideTenant()
		m.client().declare("work", nil).declare("dead", nil).publish("dead", strings.Repeat(kilobyte, 14))
		until(t, "the quota blocks", func() bool { return m.Quotas.Blocked()["/"] != "" })
		imported, err := m.Triage.Import(t.Context(), selection.Import{VHost: "/", Queue: "work"})
		if err != nil || !strings.Contains(imported.Blocked, "max-bytes") {
			t.Errorf("an import gets %+v, %v", imported, err)
		}
		order := selection.TaskRequest{VHost: "/", Queue: "dead", Destination: &selection.Destination{To: "work"}}
		_, err = m.Triage.Start(t.Context(), order, messageadmin.Operator{Record: func(string) {}, Deleted: func(removals.Removal) {}}, time.Minute)
		must.Succeed(t, err)
		m.client().empties("work", strings.Repeat(kilobyte, 14))
	})
}
