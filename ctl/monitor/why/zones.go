package why

import (
	"fmt"
	"regexp"

	"warren/ctl/admin"
)

// Rebalance is the action of the Remedy that spreads a queue's copies over the zones.
const Rebalance = "rebalance"

// zoneReasons says what the failure of each availability zone would do to a queue, and warns if its copies could be spread better.
func zoneReasons(queue admin.ObjectName, r admin.RingInfo) (all []Reason) {
	for _, f := range r.Zones {
		kind, text := zonePhrase(r, f)
		all = append(all, Reason{Kind: kind, Text: fmt.Sprintf("If zone %s fails: %s.", f.Zone, text)})
	}
	if r.Misplaced {
		exactly := func(name string) string { return Quote("^" + regexp.QuoteMeta(name) + "$") }
		all = append(all, Reason{Kind: Warn, Text: "Its copies are not spread over the zones as well as they could be.", Cure: &Remedy{
			Rebalance, "rabbitmq-queues rebalance all --vhost-pattern " + exactly(queue.VHost) + " --queue-pattern " + exactly(queue.Name),
		}})
	}
	return all
}

// zonePhrase rates and describes what the failure of one zone does to the queue. f.Master is the node that would then have the master, or
// "" if there would be none, and r.Master is the node that has the master now.
func zonePhrase(r admin.RingInfo, f admin.ZoneFailureEffect) (kind, text string) {
	switch {
	case f.NoMajority:
		return Warn, "the cluster loses its majority, and all nodes pause until the zone is back"
	case f.Deleted:
		return Warn, "the queue is deleted"
	case f.Master == "":
		return Warn, "the queue is down until the zone is back"
	case f.Loss:
		return Warn, f.Master + " is promoted though it is not synchronised, and " + lackPhrase(f.Returns)
	case f.Refuse:
		return Warn, "the queue has too few copies to confirm publishes until the zone is back or its copies are replaced"
	case f.Master == r.Master:
		return OK, "the master stays on " + f.Master
	}
	return OK, f.Master + " is promoted; nothing confirmed is lost"
}
