package declare

import (
	"fmt"
	"math"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// queueArgument describes one argument of queue.declare.
type queueArgument struct {
	key   string
	types queueTypes // those that have it; other types refuse a declaration with it
	// compared: a second declaration must give the same value.
	compared bool
	// check says what is wrong with a value, in RabbitMQ's words; "" is nothing. Nil: any value will do.
	check func(v any, args door.Table) (fault string)
	// set and fix carry the meaning over to the queue process: set with the policies taken into account, fix from the argument alone.
	set func(s *Settings, v merged)
	fix func(o *queue.Options, v any)
}

// RabbitMQ's limits.
const (
	maxPriority = 255
	maxTimer    = 315360000000 // milliseconds: ten years
)

// queueArguments stand in the order in which RabbitMQ checks them.
var queueArguments = []queueArgument{
	{key: "x-dead-letter-exchange", types: classic | quorum, compared: true, // checkQueue checks it first
		set: func(s *Settings, v merged) { s.DeadLetters.Exchange, s.DeadLetters.On = v.text() }},
	{key: "x-expires", types: classic | quorum, compared: true, check: number(1, maxTimer),
		set: func(s *Settings, v merged) {
			s.Expires = v.limit()
			if byPolicy, ok := v.policies.Int(v.policyKey()); ok && v.policyFirst {
				s.Expires.Value = byPolicy
			}
			s.Expires = duration(s.Expires)
		}},
	{key: "x-message-ttl", types: classic | quorum, compared: true, check: number(0, maxTimer),
		set: func(s *Settings, v merged) { s.TTL = duration(v.limit()) }},
	{key: "x-dead-letter-routing-key", types: classic | quorum, compared: true, check: deadLetterKey,
		set: func(s *Settings, v merged) { s.DeadLetters.Key, s.DeadLetters.HasKey = v.text() }},
	{key: "x-max-length", types: classic | quorum, compared: true, check: number(0, math.MaxInt64),
		set: func(s *Settings, v merged) { s.MaxLength = v.limit() }},
	{key: "x-max-length-bytes", types: anyType, compared: true, check: number(0, math.MaxInt64),
		set: func(s *Settings, v merged) { s.MaxBytes = v.limit() }},
	{key: "x-max-priority", types: classic | quorum, compared: true, check: priority, fix: func(o *queue.Options, v any) {
		if n, ok := field.Integer(v); ok && n >= 0 && n <= maxPriority {
			o.Priorities = max(int(n), 1) + 1 // RabbitMQ reads 0 as 1
		}
	}},
	{key: "x-overflow", types: classic | quorum, compared: true, check: overflow, set: func(s *Settings, v merged) {
		word, _ := v.text()
		if byPolicy, ok := v.policies.String(v.policyKey()); ok && v.policyFirst {
			word = byPolicy
		}
		s.Overflow = overflows[word]
	}},
	{key: "x-queue-mode", types: classic, compared: true, check: func(v any, _ door.Table) string {
		return oneOf(v, fmt.Sprintf(`"unsupported queue mode '%v'"`, v), "default", "lazy")
	}},
	{key: "x-queue-version", types: classic, check: func(v any, args door.Table) string {
		if n, ok := field.Integer(v); ok && (n == 0 || n > 2) {
			return fmt.Sprintf(`"unsupported queue version '%d'"`, n)
		}
		return number(1, 2)(v, args)
	}},
	{key: singleActive, types: classic | quorum, compared: true, check: boolean,
		fix: func(o *queue.Options, v any) { o.SingleActive, _ = v.(bool) }},
	{key: state.ArgMirrored, types: classic, compared: true, check: boolean},
	{key: state.ArgCopies, types: classic, compared: true, check: number(1, math.MaxInt32)},
	{key: attemptsKey, types: quorum, compared: true, check: deliveryLimit,
		set: func(s *Settings, v merged) { s.DeliveryLimit = v.limit() }},
	{key: initialSize, types: quorum, compared: true, check: number(1, math.MaxInt64)},
	{key: queueType, types: anyType, compared: true}, // checkQueue checks it before all others
	{key: "x-dead-letter-strategy", types: quorum, check: func(v any, _ door.Table) string {
		return oneOf(v, "invalid_dlx_strategy", "at-most-once", atLeastOnce)
	}, set: func(s *Settings, v merged) {
		word, _ := v.text()
		s.KeepLetters = word == atLeastOnce
	}},
	{key: "x-max-in-memory-bytes", types: quorum, check: number(0, math.MaxInt64)},
	{key: "x-max-in-memory-length", types: quorum, check: number(0, math.MaxInt64)},
	{key: targetSize, types: anyType}, // RabbitMQ lets other types have it
	{key: leaderLocator, types: anyType, check: func(v any, _ door.Table) string {
		return oneOf(v, "invalid_queue_locator_arg", "client-local", "balanced", "random", "least-leaders", "min-masters")
	}},
	{key: maxAge, types: stream, compared: true, check: age},
	{key: segmentSize, types: stream, compared: true, check: number(0, math.MaxInt64)},
	{key: "x-initial-cluster-size", types: stream, compared: true, check: number(1, math.MaxInt64)},
	{key: filterSize, types: anyType, check: number(0, math.MaxInt64)}, // RabbitMQ lets other types have it
	retryArgument(policy.RetryType), retryArgument(policy.RetryMin), retryArgument(policy.RetryMax),
	retryArgument(policy.RetryMultiplier),
}

// Keys that are looked at on their own, too.
const (
	singleActive  = "x-single-active-consumer"
	queueType     = state.ArgQueueType
	leaderLocator = "x-queue-leader-locator"
	initialSize   = "x-quorum-initial-group-size"
	targetSize    = "x-quorum-target-group-size"
)

const atLeastOnce = "at-least-once"

// deliveryLimit allows negative numbers, by which clients of RabbitMQ 4 ask for no limit. Text sets no limit, as in
// RabbitMQ; Ineffective reports it.
func deliveryLimit(v any, _ door.Table) string {
	_, isText := v.(string)
	if _, ok := field.Integer(v); !ok && !isText {
		return notInteger(v)
	}
	return ""
}

var overflows = map[string]queue.Overflow{
	"drop-head": queue.DropHead, "reject-publish": queue.RejectPublish, "reject-publish-dlx": queue.RejectPublishDLX,
}

func overflow(v any, _ door.Table) string {
	return oneOf(v, "invalid_overflow", "drop-head", "reject-publish", "reject-publish-dlx")
}

func priority(v any, args door.Table) string {
	if n, ok := field.Integer(v); ok && n > maxPriority {
		return fmt.Sprintf("{max_value_exceeded,%d}", n)
	}
	return number(0, maxPriority)(v, args)
}

func deadLetterKey(v any, args door.Table) string {
	_, there := args["x-dead-letter-exchange"]
	if _, ok := v.(string); !ok {
		return unacceptable(v)
	}
	if !there {
		return "routing_key_but_no_dlx_defined"
	}
	return ""
}

func invalidArgument(key, queue, vhost, fault string) error {
	return door.Errorf(door.PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s': %s", key, queue, vhost, fault)
}

// Settings are what the arguments of a queue and the policies that apply to it say; they may change while the queue runs.
type Settings struct {
	queue.Settings
	DeadLetters DeadLetters
}

// DeadLetters is where the dead letters of a queue go, if On. Without a key of its own (HasKey) a letter keeps its routing keys.
type DeadLetters struct {
	On       bool
	Exchange string
	HasKey   bool
	Key      string
	// Due: the messages were held back by the exchange, and go on through it as they are.
	Due bool
	// Released comes with Due: they were held in a table, and go on through the exchange that each names.
	Released bool
	// Keep: a letter waits in its queue while a target refuses it or there is none, instead of being dropped.
	Keep bool
}

// merged is one setting as an argument (x-max-length) and the policies (max-length) give it.
type merged struct {
	key      string
	args     door.Table
	policies policy.Definition
	// policyFirst: for expires and overflow the policy overrides the argument, as in RabbitMQ's quorum queues.
	policyFirst bool
}

func (m merged) policyKey() string { return strings.TrimPrefix(m.key, "x-") }

func (m merged) limit() queue.Limit {
	n, ok := m.policies.Int(m.policyKey())
	ok = ok && n >= 0
	if a, given := field.Integer(m.args[m.key]); given && a >= 0 && (!ok || a < n) {
		n, ok = a, true
	}
	return queue.Limit{Set: ok, Value: n}
}

// duration shortens a time that only a policy can give, and that would overflow when it is added to the clock.
func duration(l queue.Limit) queue.Limit {
	l.Value = min(l.Value, policy.LongestTime)
	return l
}

func (m merged) text() (string, bool) {
	if v, ok := m.args[m.key].(string); ok {
		return v, true
	}
	return m.policies.String(m.policyKey())
}

// deliveryCount implements queue.Attempts.
type deliveryCount struct{}

func (deliveryCount) Annotate(properties, note []byte) []byte {
	return property.WithHeadersOf(properties, note)
}

func (deliveryCount) Mark(m message.Message, attempts int) message.Message {
	if attempts == 0 {
		return m
	}
	return property.WithDeliveryCount(m, attempts)
}

// appendCompared renders an argument that a second declaration is compared by. A queue of type classic is the same as one that
// names no type.
func appendCompared(out []state.Argument, args door.Table, key string) []state.Argument {
	v, given := args[key]
	if !given || key == queueType && v == state.Classic.String() {
		return out
	}
	kind, text := rendered(v)
	return append(out, state.Argument{Key: key, Type: kind, Text: text})
}
