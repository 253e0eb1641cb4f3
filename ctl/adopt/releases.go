package adopt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"warren/metadata/parameter"
)

// Warren's queues behave as those of RabbitMQ 3.13, and its AMQP 1.0 as that of RabbitMQ 4. Where the old cluster's release behaves
// differently, no definition says so, and an import cannot preserve the behaviour. This file warns the operator of those differences.

// defaultDeliveryLimit is the delivery limit of RabbitMQ 4's quorum queues if none is set.
const defaultDeliveryLimit = 20

// release is a version of RabbitMQ, such as "4.2.5". A version that cannot be parsed counts as older than all others.
type release string

// since reports whether the release is this version or a later one.
func (r release) since(major, minor int) bool {
	var has [2]int
	_, _ = fmt.Sscanf(string(r), "%d.%d", &has[0], &has[1])
	return slices.Compare(has[:], []int{major, minor}) >= 0
}

func (o rabbitSide) release(ctx context.Context) (release, error) {
	v, err := o.overview(ctx)
	return v.Release, err
}

// deliveryLimit returns the delivery limit that a quorum queue has in this release.
func (r release) deliveryLimit(q queue) (n int, limited bool) {
	if r.since(4, 0) && !q.has("delivery-limit") {
		return defaultDeliveryLimit, true
	}
	return q.limit("delivery-limit")
}

// releaseFindings adds the findings about behaviour in which the old cluster's release differs from Warren. Their risk is empty, so they
// are warnings that the operator need not accept. add ignores a finding whose list of queues or links is empty.
func (e inventory) releaseFindings(add func(risk, text string, about []string)) {
	if !e.release.since(4, 2) {
		add("", "RabbitMQ's shovels to AMQP 1.0 send the routing key, the exchange and x- headers as application properties, and Warren's "+
			"do not; check that the receivers do without them", filterMap(e.links, func(l link) (string, bool) { return l.Name, l.convertsToAMQP10() }))
	}
	if !e.release.since(4, 0) {
		return
	}
	quorums := func(f func(queue) bool) []string {
		return names(e.queues, func(q queue) bool { return q.Type == quorum && f(q) })
	}
	add("", fmt.Sprintf("RabbitMQ 4 gives these quorum queues a delivery limit of %d, and Warren none, so a failing message would return for "+
		`ever, and to the queue's tail; to keep the limit, add "delivery-limit":%[1]d to their policy in the old cluster before the switch`,
		defaultDeliveryLimit), quorums(func(q queue) bool { return !q.has("delivery-limit") }))
	add("", "RabbitMQ 4 prefers messages with a high priority in all quorum queues, and Warren only in those declared with x-max-priority",
		quorums(func(q queue) bool { return !q.has("max-priority") }))
	add("", "RabbitMQ 4 takes the lower of x-expires and the policy's expires for these queues, and Warren the policy's",
		quorums(func(q queue) bool {
			byPolicy, _ := q.limit("expires")
			byArgument, given := queue{Arguments: q.Arguments}.limit("expires")
			return given && byArgument < byPolicy
		}))
	add("", "Warren passes over the whole policy of these classic queues, because it has queue-leader-locator; take that key out",
		names(e.queues, func(q queue) bool {
			return q.Type != quorum && !q.isStream() && textOf(q.Policy, "queue-leader-locator") != ""
		}))
	add("", "if a client publishes a dead letter of these queues again, RabbitMQ 4 begins its x-death anew, and Warren counts on",
		names(e.queues, func(q queue) bool { return q.has(deadLetterKey) }))
	if e.release.since(4, 3) {
		add("", "RabbitMQ 4.3 does not count every return to these quorum queues as a delivery, and Warren does",
			quorums(func(queue) bool { return true }))
	}
}

// convertsToAMQP10 reports whether a link is a shovel from AMQP 0-9-1 to AMQP 1.0.
func (l link) convertsToAMQP10() bool {
	var ends struct {
		From string `json:"src-protocol"`
		To   string `json:"dest-protocol"`
	}
	return l.Component == parameter.ComponentShovel && json.Unmarshal(l.Value, &ends) == nil && ends.To == "amqp10" && ends.From != "amqp10"
}
