package adopt

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// This file counts the messages that wait in the old cluster's delayed-message exchanges. They are in no queue, so the mover cannot take
// them before they are due. The operator's account lists them, and an adoption is not finished while any is known to wait.

// delays are the delayed-message exchanges of a RabbitMQ, each with the least number of messages that wait in it. Its
// plugin keeps them on the node that received them, and the HTTP API counts only those of the node that answers.
type delays map[string]uint64

// delays asks every address of the HTTP API for the delayed messages, and takes the highest count of each exchange. Several
// addresses may lead to one node, so the counts cannot be added. It fails only if no address answers.
func (o rabbitSide) delays(ctx context.Context) (delays, error) {
	found := delays{}
	var failure error
	failures := 0
	for _, address := range o.record.Management {
		var all []struct {
			Name, Type string
			Delayed    uint64 `json:"messages_delayed"`
		}
		if err := o.at(address).get(ctx, "exchanges/"+url.PathEscape(o.vhost)+"?disable_stats=true", &all); err != nil {
			failure = err
			failures++
			continue
		}
		for _, x := range all {
			if x.Type == exchange.Delayed {
				found[x.Name] = max(found[x.Name], x.Delayed)
			}
		}
		if len(found) == 0 { // all nodes have the same exchanges
			break
		}
	}
	if failures == len(o.record.Management) {
		return nil, failure
	}
	return found, nil
}

// delays returns nothing for Warren, whose delayed messages wait in queues.
func (warrenSide) delays(context.Context) (delays, error) { return nil, nil }

// withoutHoldingQueues returns d without the exchanges whose delayed messages wait in one of the given queues, as they do if the old cluster is a
// Warren.
func (d delays) withoutHoldingQueues(all []queue) delays {
	out := maps.Clone(d)
	maps.DeleteFunc(out, func(name string, _ uint64) bool {
		return slices.ContainsFunc(all, func(q queue) bool { return q.Name == state.HoldingQueue(name) })
	})
	return out
}

// countable fails if a node is down that may hold messages of these exchanges.
func (d delays) countable(ctx context.Context, o rabbitSide) error {
	if len(d) == 0 {
		return nil
	}
	down, err := o.downNodes(ctx)
	if len(down) > 0 {
		return fmt.Errorf("delayed messages may wait on nodes of the old cluster that are down; start them: %s", listNames(down))
	}
	return err
}

// waiting returns the sorted names of the exchanges that are known to hold messages.
func (d delays) waiting() []string {
	return except(slices.Sorted(maps.Keys(d)), func(name string) bool { return d[name] == 0 })
}

// rows returns a line of the operator's account for each exchange with delayed messages, under the name of the queue in which Warren would
// keep them.
func (d delays) rows() (all []info.QueueMoveCounts) {
	for _, name := range d.waiting() {
		all = append(all, info.QueueMoveCounts{
			Queue: state.HoldingQueue(name), Found: d[name], Left: d[name], Stays: true,
			Problem: fmt.Sprintf("at least so many are delayed in exchange '%s', and follow when they are due", name),
		})
	}
	return all
}

// notes returns a warning that the account's counts of delayed messages may be too low.
func (d delays) notes() []string {
	if len(d) == 0 {
		return nil
	}
	return []string{"RabbitMQ counts delayed messages only on the node that is asked, so more may wait in " +
		listNames(slices.Sorted(maps.Keys(d))) + ": finish after the longest delay"}
}
