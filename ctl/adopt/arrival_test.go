package adopt

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

func TestLimitsOfTheDestinationAreForeseen(t *testing.T) {
	const (
		classic, stream = `{"name":"q","messages":100,"durable":true}`, `{"name":"q","type":"stream","messages":1}`
		totals, user    = "/api/queues/v?totals", "/api/policies/v"
	)
	one := func(definition string) string {
		return `[{"name":"p","pattern":"^q","definition":{` + definition + `}}]`
	}
	with := func(arguments string) string { return `{"name":"q","messages":9,"arguments":{` + arguments + `}}` }
	typed := func(kind, arguments string) string { return `{"type":"` + kind + `",` + with(arguments)[1:] }
	for _, c := range []struct{ home, path, there, want string }{
		{classic, user, one(`"max-length":10`), "max-length 10"},
		{classic, user, one(`"max-length":1000`), "max-length 1000"},
		{classic, user, one(`"max-length":100000`), ""},
		{classic, user, one(`"max-length":10,"overflow":"reject-publish"`), ""},
		{classic, user, one(`"max-length-bytes":200`), "max-length-bytes 200"},
		{classic, "/api/operator-policies/v", one(`"message-ttl":1,"expires":2`), "message-ttl 1, expires 2"},
		{classic, user, `[{"name":"p","pattern":"^x","definition":{"expires":1}}]`, ""},
		{classic, user, `[{"name":"p","pattern":"","apply-to":"streams","definition":{"max-length-bytes":1}}]`, ""},
		{classic, user, `[{"name":"a","pattern":""},{"name":"b","pattern":"","definition":{"expires":1}}]`, "expires 1"},
		{classic, user, `[{"name":"a","pattern":"","priority":1},{"name":"b","pattern":"","definition":{"expires":1}}]`, ""},
		{classic, totals, `[{"name":"q","messages":0,"durable":true,"arguments":{"x-max-length":3}}]`, "max-length 3"},
		{classic, totals, `[{"name":"q","messages":0}]`, "a temporary queue of that name"},
		{with(`"x-max-length":9,"x-message-ttl":5`), user, one(`"message-ttl":6`), ""},
		{with(`"x-max-length":9`), totals, `[{"name":"q","messages":1,"arguments":{"x-max-length":9}}]`, "max-length 9"},
		{with(`"x-dead-letter-exchange":"x"`), totals, `[{"name":"q","messages":0}]`, "no dead-letter-exchange"},
		{with(`},"effective_policy_definition":{"dead-letter-exchange":"x"`), user, one(`"dead-letter-exchange":"y"`), "another dead-letter-exchange"},
		{with(`"x-dead-letter-exchange":"x"`), user, one(`"dead-letter-exchange":"y"`), ""},
		{with(`"x-dead-letter-exchange":"x"`), user, one(`"dead-letter-routing-key":""`), "another dead-letter-routing-key"},
		{typed("quorum", `"x-dead-letter-exchange":"x"},"effective_policy_definition":{"dead-letter-strategy":"at-least-once"`),
			user, `[]`, "another dead-letter-strategy"},
		{typed("quorum", ""), user, one(`"max-length":10,"overflow":"reject-publish-dlx"`), "max-length 10"},
		{typed("quorum", `"x-overflow":"drop-head"`), user, one(`"max-length":10,"overflow":"reject-publish"`), ""},
		{typed("quorum", `"x-overflow":"reject-publish"`), user, one(`"max-length":10,"overflow":"drop-head"`), "max-length 10"},
		{typed("quorum", `"x-overflow":"reject-publish-dlx","x-max-length":10`), user, `[]`, "max-length 10"},
		{typed("quorum", `"x-delivery-limit":-1`), user, one(`"delivery-limit":1`), "delivery-limit 1"},
		{typed("quorum", `"x-overflow":"reject-publish","x-max-length":10`), user,
			`[{"name":"a","pattern":""},{"name":"b","pattern":"","definition":{"overflow":"drop-head"}}]`, "max-length 10"},
		{typed("stream", `"x-max-age":"1h","x-max-length-bytes":5},"effective_policy_definition":{"max-age":"7D","max-length-bytes":900`),
			user, `[]`, "max-length-bytes 5, max-age 1h"},
		{stream, user, one(`"max-length-bytes":200,"max-age":"1h"`), "max-length-bytes 200, max-age 1h"},
	} {
		var e inventory
		must.Succeed(t, json.Unmarshal([]byte("["+c.home+"]"), &e.queues))
		var back record
		back.Here = true
		var err error
		e.destinationQueues, err = predictDestination(t.Context(), nil, listing(t, map[string]string{c.path: c.there}), e.queues, back)
		must.Succeed(t, err)
		if err := e.accepted(nil); c.want == "" {
			must.Succeed(t, err)
		} else {
			bt.Says(t, err, ": q ("+c.want+") (--accept limits)")
		}
	}
}

func TestASwitchReplacesImportedPolicies(t *testing.T) {
	ours := policies{user: []listedPolicy{{Name: "own"}, {Name: "deleted"}, {Name: "changed", Pattern: "before"}}}
	theirs := policies{user: []listedPolicy{{Name: "changed", Pattern: "after"}}}
	got := ours.refreshed(theirs, map[string]string{keyOf(admin.SectionPolicies, "deleted"): ""})
	if len(got.user) != 2 || got.user[0].Pattern != "after" || got.user[1].Name != "own" {
		t.Errorf("%+v", got)
	}
}

// unruled is a side without policies.
type unruled struct{ side }

func (unruled) policies(context.Context) (policies, error) { return policies{}, nil }

// RabbitMQ drops at once, and Warren at the next publish. A limit that has room is no matter.
func TestWhatTheDestinationDropsIsCounted(t *testing.T) {
	for _, toWarren := range []bool{false, true} {
		withClusters(t, func(t *testing.T, c *clusters) {
			from, to, want := c.here, c.old, "{q 5 2 0 the other cluster lacks 3 of the 5 that it had confirmed: it has max-length 2"
			if toWarren {
				from, to, want = c.old, c.here, "{q 5 5 0 the other cluster may have dropped some, or can do so: it has max-length 2"
			}
			for name, limit := range map[string]int64{"q": 2, "roomy": 5} {
				c.declare(name, rabbit.Table{"x-max-length": limit})
				from.Delete(name)
				from.Declare(name, nil)
				from.Publish("", name, "abcde")
			}
			there := c.listed
			c.listed = []queue{{Name: "q"}, {Name: "roomy"}}
			c.cut(toWarren)
			must.Succeed(t, c.carrier(toWarren).checkArrivals(t.Context(), unruled{}, unruled{}, c.listed, there))
			to.Holds("roomy", "abcde")
			bt.Says(t, c.account("q"), want)
			if row := c.account("roomy"); strings.TrimSpace(row.Problem) != "" || row.Moved != 5 {
				t.Errorf("%+v", row)
			}
		})
	}
}

func TestOperatorPolicyIsFoundThatTheListingDoesNotName(t *testing.T) {
	all, err := listing(t, map[string]string{
		"/api/queues/v?totals":     `[{"name":"q","messages":0}]`,
		"/api/operator-policies/v": `[{"name":"p","pattern":"^q","definition":{"max-length":10}}]`,
	}).queues(t.Context(), true)
	must.Succeed(t, err)
	if most, _ := all[0].limit("max-length"); most != 10 {
		t.Errorf("the queue is %+v", all[0])
	}
}

func TestLimitsAreCheckedForWhatAnEarlierWorkerHasMoved(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", rabbit.Table{"x-max-length": int64(2)})
		c.here.Publish("", "q", "abcde")
		there := c.listed
		c.listed = []queue{{Name: "q"}}
		c.cut(true)
		c.ledger.stateAtTakeover = &parameter.Adoption{Phase: parameter.Cutting}
		must.Succeed(t, c.carrier(true).checkArrivals(t.Context(), unruled{}, unruled{}, c.listed, there))
		bt.Says(t, c.account("q"), "may have dropped some, or can do so: it has max-length 2")
	})
}
