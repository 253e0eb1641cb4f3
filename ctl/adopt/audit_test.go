package adopt

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// counting is a side that lists queues with what a function says.
type counting struct {
	side
	list    func() []queue
	delayed delays
}

func (c counting) delays(context.Context) (delays, error) { return c.delayed, nil }

func (c counting) queues(context.Context, bool) ([]queue, error) { return c.list(), nil }

// One message is held by a client that took it with basic.get, so the queue has neither a ready message nor a consumer.
// The figures of another queue are old.
func TestAuditCountsWhatNoConsumerSees(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("held", nil)
		c.declare("stale", nil)
		c.old.Publish("", "held", "ab")
		c.old.Publish("", "stale", "cd")
		ch, holder := c.old.Channel()
		_, _, err := ch.Get("held", false)
		must.Succeed(t, err)
		c.cut(true)
		renewed := time.Now().Add(5 * time.Second)
		old := counting{list: func() []queue {
			all := []queue{{Name: "held", Messages: uint64(c.old.Queues.Len(c.old.ID("held")))}, {Name: "stale"}}
			if time.Now().Before(renewed) {
				all[1].Messages = 2
			}
			return all
		}}
		must.Succeed(t, c.carrier(true).audit(t.Context(), old))
		bt.Says(t, c.account("held"), "{held 2 1 1 no consumer can get them")
		bt.Says(t, c.account("stale"), "{stale 2 2 0  false}")
		must.Succeed(t, holder.Close())
		bt.Settle()
		must.Succeed(t, c.carrier(true).audit(t.Context(), old))
		bt.Says(t, c.account("held"), "{held 2 2 0  false}")
	})
}

// RabbitMQ lists a client that holds a message of a quorum queue as a consumer, so the queue is given up.
func TestAuditCountsWhatIsHeldOfAQueueThatStays(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", nil)
		c.old.Publish("", "q", "abc")
		ch, _ := c.old.Channel()
		must.Succeed(t, ch.Qos(1, 0, false))
		_, err := ch.Consume("q", "", false, false, false, false, nil)
		must.Succeed(t, err)
		c.cut(true)
		old := counting{list: func() []queue { return []queue{{Name: "q", Messages: 3}} }}
		must.Succeed(t, c.carrier(true).audit(t.Context(), old))
		bt.Says(t, c.account("q"), "{q 3 0 3 ")
	})
}

func TestAuditWaitsForTheFiguresOfDeadLetters(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", nil)
		renewed := time.Now().Add(5 * time.Second)
		old := counting{list: func() []queue {
			q := queue{Name: "q", Type: quorum, Policy: door.Table{"dead-letter-strategy": "at-least-once"}.Describe()}
			if time.Now().After(renewed) {
				q.Messages = 2
			}
			return []queue{q}
		}}
		must.Succeed(t, c.carrier(true).audit(t.Context(), old))
		bt.Says(t, c.account("q"), "{q 2 0 2 no consumer can get them")
	})
}

func TestAccountNamesTheRiskOfWhatStays(t *testing.T) {
	l := newLedger()
	l.list([]queue{
		{Name: "reply", AutoDelete: true, Messages: 1}, {Name: "federation: x -> far", Messages: 2}, {Name: "amq.delayed.x", Messages: 3},
		{Name: "log", Type: "stream"},
	}, true)
	var out admin.NodeAdoption
	l.Answer(admin.AdoptionVersion{Account: true}, &out)
	bt.Says(t, out.Risks, "map[federation: x -> far:links reply:temporary-queues]")
	bt.Says(t, out.Queues[0], "{amq.delayed.x 3 0 3 they are delayed")
	bt.Says(t, out.Queues[2], "{log 0 0 0  false}")
}

// RabbitMQ's totals call every stream empty.
func TestStreamsAreCounted(t *testing.T) {
	all, err := listing(t, map[string]string{
		"/api/queues/v?totals": `[{"name":"clicks","type":"stream","messages":0}]`, "/api/queues/v": `[{"name":"clicks","messages":734}]`,
	}).queues(t.Context(), true)
	must.Succeed(t, err)
	if all[0].Messages != 734 {
		t.Errorf("listed: %+v", all)
	}
}

// A change arrives as it was sent, or fails. It never becomes a GET.
func TestChangesFollowRedirects(t *testing.T) {
	for _, status := range []int{301, 302, 303, 307, 308} {
		arrived := make(chan string, 1)
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch path := r.URL.EscapedPath(); {
			case strings.HasPrefix(path, "/front"):
				http.Redirect(w, r, strings.TrimPrefix(path, "/front"), status)
			case strings.HasPrefix(path, "/guarded"):
				http.Redirect(w, r, "/login", status)
			default:
				body, _ := io.ReadAll(r.Body)
				user, _, _ := r.BasicAuth()
				arrived <- fmt.Sprint(r.Method, " ", path, " ", user, " ", string(body))
			}
		}))
		defer web.Close()
		behind := func(front string) rabbitSide {
			return rabbitSide{record: parameter.Adoption{URIs: []string{"amqp://127.0.0.1:1"}, Management: []string{web.URL + front}}, last: new(lastWorking)}
		}
		for method, body := range map[string]string{http.MethodDelete: "", http.MethodPut: "{}"} {
			must.Succeed(t, behind("/front").request(t.Context(), method, "parameters/shovel/%2F/s", []byte(body), nil))
			bt.Says(t, <-arrived, method+" /api/parameters/shovel/%2F/s guest "+body)
			bt.Says(t, behind("/guarded").request(t.Context(), method, "parameters/shovel/%2F/s", []byte(body), nil), "it redirects with")
		}
	}
}

// Each node of RabbitMQ counts its own delayed messages, and one of the nodes is down.
func TestDelayedMessagesAreLeft(t *testing.T) {
	node := func(waiting int) rabbitSide {
		return listing(t, map[string]string{"/api/exchanges/v": fmt.Sprintf(`[{"name":"plain","type":"direct"},
			{"name":"later","type":"x-delayed-message","messages_delayed":%d},{"name":"idle","type":"x-delayed-message"},
			{"name":"warrens","type":"x-delayed-message","messages_delayed":1}]`, waiting)})
	}
	o, down := node(0), listing(t, map[string]string{"/api/exchanges/v": "401 {}"})
	if _, err := down.delays(t.Context()); err == nil {
		t.Error("a cluster that does not answer was counted")
	}
	o.record.Management = slices.Concat(down.record.Management, o.record.Management, node(7).record.Management)
	delayed, err := o.delays(t.Context())
	must.Succeed(t, err)
	withClusters(t, func(t *testing.T, c *clusters) {
		old := counting{delayed: delayed, list: func() []queue { return []queue{{Name: "amq.delayed.warrens"}} }}
		must.Succeed(t, c.carrier(true).audit(t.Context(), old))
		var out admin.NodeAdoption
		c.ledger.Answer(admin.AdoptionVersion{Account: true}, &out)
		bt.Says(t, out.Queues, "[{amq.delayed.later 7 0 7 at least so many are delayed in exchange 'later', and follow when they are due true}]")
		bt.Says(t, out.Notes, "more may wait in idle, later:")
	})
}
