package policy

import "slices"

// foreignKeys are, for each type of queue, the keys that only other types have. The lists are RabbitMQ 3.13's; Warren's own mirroring keys
// need no entry, since a policy that has one has ha-mode, too.
var foreignKeys = map[ApplyTo][]string{
	ApplyToClassic: {
		"dead-letter-strategy", "delivery-limit", "initial-cluster-size", "max-age", "max-in-memory-bytes", "max-in-memory-length",
		"queue-leader-locator", "stream-max-segment-size-bytes", "target-group-size",
	},
	ApplyToQuorum: {
		"ha-mode", "ha-params", "ha-promote-on-failure", "ha-promote-on-shutdown", "ha-sync-mode", "initial-cluster-size", "max-age",
		"queue-master-locator", "queue-mode", "stream-max-segment-size-bytes",
	},
	ApplyToStreams: {
		"dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy", "delivery-limit", "expires", "ha-mode", "ha-params",
		"ha-promote-on-failure", "ha-promote-on-shutdown", "ha-sync-mode", "max-in-memory-bytes", "max-in-memory-length", "max-length",
		"message-ttl", "overflow", "queue-master-locator", "queue-mode", "target-group-size",
		RetryType, RetryMin, RetryMax, RetryMultiplier,
	},
}

// ForeignKey returns the first key of the definition that queues of a kind do not support, or "" if there is none. A policy with such a key
// is skipped entirely for those queues, and the next matching policy applies (metadata.md, Effective policy). Classic queues support
// delivery-limit only together with RetryType.
func (d Definition) ForeignKey(kind ApplyTo) string {
	_, counts := d.Raw(RetryType) // with retries, a classic queue supports delivery-limit
	for _, e := range d {
		if e.Key == "delivery-limit" && kind == ApplyToClassic && counts {
			continue
		}
		if slices.Contains(foreignKeys[kind], e.Key) {
			return e.Key
		}
	}
	return ""
}

// Covers reports whether a policy with this apply-to may match an object of a kind: ApplyToExchanges or one type of queues.
func (a ApplyTo) Covers(kind ApplyTo) bool { return a.fits(kind) }
