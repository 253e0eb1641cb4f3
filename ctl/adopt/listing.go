package adopt

import (
	"context"
	"net/url"
	"slices"

	"golang.org/x/sync/errgroup"
)

// queueColumns selects the fields of a queue in a listing by RabbitMQ's HTTP API.
//
// No single listing has all queues with their figures, so this file merges two. The totals (enable_queue_totals) are up to date and need no
// statistics, but omit the queues of a dead node and queues that are slow to answer. Only the statistics have sizes in bytes.

const queueColumns = "columns=name,vhost,type,durable,auto_delete,exclusive,arguments"

// total is a queue as the listing of totals shows it.
type total struct {
	queue
	Count          *uint64 `json:"messages"`
	PolicyName     string  `json:"policy"`
	OperatorPolicy string  `json:"operator_policy"`
}

// queues lists the old cluster's queues. With figures it joins the totals, the statistics and the policies.
func (o rabbitSide) queues(ctx context.Context, figures bool) (all []queue, err error) {
	path := "queues/" + url.PathEscape(o.vhost)
	if !figures {
		err = o.get(ctx, path+"?disable_stats=true&"+queueColumns, &all)
		return except(all, queue.isQoS0Subscriber), err
	}
	var totals []total
	var statistics []queue
	var down []string
	var rules policies
	g, asking := errgroup.WithContext(ctx)
	for path, answer := range map[string]any{
		path + "?disable_stats=true&enable_queue_totals=true&" + queueColumns + ",messages,messages_unacknowledged,policy,operator_policy": &totals,
		path + "?" + queueColumns + ",messages,message_bytes":                                                                              &statistics,
	} {
		g.Go(func() error { return o.get(asking, path, answer) })
	}
	g.Go(func() (err error) { rules, err = o.policies(asking); return err })
	g.Go(func() (err error) { down, err = o.downNodes(asking); return err })
	if err := g.Wait(); err != nil {
		return nil, err
	}
	absent, err := o.omittedFromTotals(ctx, totals, statistics, len(down) > 0)
	if err != nil {
		return nil, err
	}
	all = withFigures(slices.Concat(totals, absent), statistics, rules)
	o.recountEmpty(ctx, all, queue.isStream) // counts the streams that seem empty again, by AMQP
	return except(all, queue.isQoS0Subscriber), nil
}

// omittedFromTotals returns the queues that the totals leave out, without figures. others are the queues in the statistics. While a node is
// down, queues are also found by their default bindings. While all nodes run, a missing temporary queue has just been declared or deleted,
// and is left out.
func (o rabbitSide) omittedFromTotals(ctx context.Context, totals []total, others []queue, nodeIsDown bool) (absent []total, _ error) {
	if nodeIsDown { // with management.enable_queue_totals, each listing of queues is that of the totals
		var bindings []struct{ Source, Destination string }
		if err := o.get(ctx, "bindings/"+url.PathEscape(o.vhost)+"?columns=source,destination", &bindings); err != nil {
			return nil, err
		}
		for _, b := range bindings {
			if b.Source == "" {
				others = append(others, queue{Name: b.Destination, VHost: o.vhost, Durable: true})
			}
		}
	}
	listed := map[string]bool{}
	for _, t := range totals {
		listed[t.Name] = true
	}
	for _, q := range others {
		if !listed[q.Name] && (nodeIsDown || q.movesOrIsCopied()) {
			listed[q.Name], q.Messages = true, 0 // its statistics are stale
			absent = append(absent, total{queue: q})
		}
	}
	return absent, nil
}

// withFigures gives the queues their figures and policies.
func withFigures(totals []total, statistics []queue, rules policies) (all []queue) {
	measured := map[string]queue{}
	for _, q := range statistics {
		measured[q.Name] = q
	}
	// These functions infer a queue's policy where the totals do not name it. If several policies may apply, they assume the worst.
	operatorPolicy, userPolicy := definitionChooser(rules.operator, true), definitionChooser(rules.user, true)
	for _, t := range totals {
		q, m := t.queue, measured[t.Name]
		q.inOld = true
		q.uncounted = t.Count == nil
		if t.Count != nil {
			q.Messages = *t.Count
		}
		if q.isStream() { // the totals show a stream as empty, or have no count for it
			q.Messages = max(q.Messages, m.Messages)
		}
		// The statistics may be older than the totals, so only their mean size of a message is used.
		if m.Messages > 0 {
			q.Bytes = uint64(float64(m.Bytes) / float64(m.Messages) * float64(q.Messages))
		}
		if t.OperatorPolicy == "" { // RabbitMQ names it only in its statistics
			q.Policy = operatorPolicy(q)
		}
		if t.PolicyName == "" && q.uncounted {
			q.Policy = append(q.Policy, userPolicy(q)...)
		}
		for i, p := range slices.Concat(rules.operator, rules.user) {
			applied := t.PolicyName
			if i < len(rules.operator) {
				applied = t.OperatorPolicy
			}
			if p.Name == applied {
				q.Policy = append(q.Policy, p.Definition...)
			}
		}
		all = append(all, q)
	}
	return all
}
