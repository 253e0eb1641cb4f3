package adopt

import (
	"cmp"
	"slices"
	"strings"

	"warren/dataplane/base/info"
)

// What the arguments and policies of a listed queue amount to, in either cluster.

const rejectPublish = "reject-publish"

// policyFirst says whether a policy replaces the argument for a key. Otherwise the smaller limit counts, or the argument's text.
func (q queue) policyFirst(key string) bool {
	return q.isStream() || q.Type == quorum && (key == "overflow" || key == "expires")
}

// values are the argument and the policy entries that count for a key such as "max-length", the argument first.
func (q queue) values(key string) (all info.Arguments) {
	all = except(q.Policy, func(a info.Argument) bool { return a.Name != key })
	if len(all) > 0 && q.policyFirst(key) {
		return all
	}
	return append(except(q.Arguments, func(a info.Argument) bool { return a.Name != "x-"+key }), all...)
}

// setting is the text of the value that counts for a key; "" if there is none.
func (q queue) setting(key string) string {
	if all := q.values(key); len(all) > 0 {
		return all[0].Value.Text
	}
	return ""
}

// rejects says whether the queue refuses messages when it is full; dropsHead, whether it drops its oldest.
func (q queue) rejects() bool {
	overflow := q.setting("overflow")
	if q.inOld && q.Type == quorum && overflow != rejectPublish { // it takes reject-publish-dlx for drop-head
		return false
	}
	return q.has("max-length", "max-length-bytes") && strings.HasPrefix(overflow, rejectPublish)
}

func (q queue) dropsHead() bool { return q.has("max-length", "max-length-bytes") && !q.rejects() }

// expires says whether messages are lost when they get old. What goes to a dead letter exchange is not.
func (q queue) expires() bool { return q.has("message-ttl") && !q.has(deadLetterKey) }

// wouldDrop says whether the queue might drop messages if it held so many of its average size.
func (q queue) wouldDrop(messages uint64) bool {
	sizeUnknown := q.Bytes == 0 && q.has("max-length-bytes")
	return q.dropsHead() && (q.uncounted || sizeUnknown || q.limits().Exceeded(q.amount(messages)))
}

// limit is the smallest number that counts for a key. A negative one sets no limit.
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
