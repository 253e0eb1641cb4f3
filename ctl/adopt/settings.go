package adopt

import (
	"cmp"
	"slices"
	"strings"

	"warren/dataplane/base/info"
)

// This file works out a queue's effective settings from its arguments and policies, for either cluster. The checks of a move use them
// to predict whether a queue can drop messages.

// rejectPublish is the value of "overflow" with which a full queue refuses messages.
const rejectPublish = "reject-publish"

// policyOverrides reports whether a policy overrides the queue's argument for a key. Otherwise the smaller of two limits applies, and of two
// texts the argument.
func (q queue) policyOverrides(key string) bool {
	return q.isStream() || q.Type == quorum && (key == "overflow" || key == "expires")
}

// values returns the argument and the policy entries that apply for a key such as "max-length", the argument first.
func (q queue) values(key string) (all info.Arguments) {
	all = except(q.Policy, func(a info.Argument) bool { return a.Name != key })
	if len(all) > 0 && q.policyOverrides(key) {
		return all
	}
	return append(except(q.Arguments, func(a info.Argument) bool { return a.Name != "x-"+key }), all...)
}

// setting returns the effective text value of a key, or "" if it is not set.
func (q queue) setting(key string) string {
	if all := q.values(key); len(all) > 0 {
		return all[0].Value.Text
	}
	return ""
}

// rejectsWhenFull reports whether the queue has a length limit and refuses messages when it is full.
func (q queue) rejectsWhenFull() bool {
	overflow := q.setting("overflow")
	if q.inOld && q.Type == quorum && overflow != rejectPublish { // RabbitMQ's quorum queues treat reject-publish-dlx as drop-head
		return false
	}
	return q.has("max-length", "max-length-bytes") && strings.HasPrefix(overflow, rejectPublish)
}

// dropsHead reports whether the queue has a length limit and drops its oldest messages when it is full.
func (q queue) dropsHead() bool {
	return q.has("max-length", "max-length-bytes") && !q.rejectsWhenFull()
}

// expires reports whether the queue loses old messages: it has a message-ttl and no dead letter exchange.
func (q queue) expires() bool { return q.has("message-ttl") && !q.has(deadLetterKey) }

// wouldDrop reports whether the queue might drop messages if it held the given number, at its average message size. A queue that drops its
// oldest messages is assumed to do so if its cluster has listed no figures for it (uncounted), or if it has a limit in bytes and no size is
// known.
func (q queue) wouldDrop(messages uint64) bool {
	sizeUnknown := q.Bytes == 0 && q.has("max-length-bytes")
	return q.dropsHead() && (q.uncounted || sizeUnknown || q.limits().Exceeded(q.amount(messages)))
}

// limit returns the smallest number that applies for a key. A negative number sets no limit.
func (q queue) limit(key string) (n int, ok bool) {
	for _, a := range q.values(key) {
		if v := int(cmp.Or(a.Value.Int, int64(a.Value.Float))); v >= 0 && (!ok || v < n) {
			n, ok = v, true
		}
	}
	return n, ok
}

// textOf is the text of the argument with this name; "" if there is none.
func textOf(args info.Arguments, name string) string {
	for _, a := range args {
		if a.Name == name {
			return a.Value.Text
		}
	}
	return ""
}

// has says whether an argument or a policy sets one of keys.
func (q queue) has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return len(q.values(key)) > 0 })
}
