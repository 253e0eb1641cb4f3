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
	types queueTypes // the queue types that accept the argument; other types refuse a declaration with it
	// compared is set if a redeclaration of the queue must give the same value.
	compared bool
	// check returns what is wrong with a value, in RabbitMQ's words, or "" if the value is valid. If check is nil, every value is valid.
	check func(v any, args door.Table) (fault string)
	// set and setOption apply the argument to the queue process. set fills in a setting, which also depends on the policies and may change
	// later. setOption fills in an option, which depends on the argument alone.
	set       func(s *Settings, v mergedSetting)
	setOption func(o *queue.Options, v any)
}

// RabbitMQ's limits.
const (
	maxPriority = 255
	maxTimer    = 315360000000 // milliseconds: ten years
)

// queueArguments describes the known arguments of queue.declare, in the order in which RabbitMQ checks them.
var queueArguments = []queueArgument{
	{key: "x-dead-letter-exchange", types: classic | quorum, compared: true, // checkQueue checks it first
		set: func(s *Settings, v mergedSetting) { s.DeadLetters.Exchange, s.DeadLetters.On = v.text() }},
	{key: "x-expires", types: classic | quorum, compared: true, check: number(1, maxTimer),
		set: func(s *Settings, v mergedSetting) {
			s.Expires = v.limit()
			if byPolicy, ok := v.policies.Int(v.policyKey()); ok && v.policyFirst { // otherwise the smaller of the two applies
				s.Expires.Value = byPolicy
			}
			s.Expires = capDuration(s.Expires)
		}},
	{key: "x-message-ttl", types: classic | quorum, compared: true, check: number(0, maxTimer),
		set: func(s *Settings, v mergedSetting) { s.TTL = capDuration(v.limit()) }},
	{key: "x-dead-letter-routing-key", types: classic | quorum, compared: true, check: checkDeadLetterKey,
		set: func(s *Settings, v mergedSetting) { s.DeadLetters.Key, s.DeadLetters.HasKey = v.text() }},
	{key: "x-max-length", types: classic | quorum, compared: true, check: number(0, math.MaxInt64),
		set: func(s *Settings, v mergedSetting) { s.MaxLength = v.limit() }},
	{key: "x-max-length-bytes", types: anyType, compared: true, check: number(0, math.MaxInt64),
		set: func(s *Settings, v mergedSetting) { s.MaxBytes = v.limit() }},
	{key: "x-max-priority", types: classic | quorum, compared: true, check: priority, setOption: func(o *queue.Options, v any) {
		if n, ok := field.Integer(v); ok && n >= 0 && n <= maxPriority {
			o.Priorities = max(int(n), 1) + 1 // RabbitMQ reads 0 as 1
		}
	}},
	{key: "x-overflow", types: classic | quorum, compared: true, check: checkOverflow, set: func(s *Settings, v mergedSetting) {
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
	{key: singleActive, types: classic | quorum, compared: true, check: checkBool,
		setOption: func(o *queue.Options, v any) { o.SingleActive, _ = v.(bool) }},
	{key: state.ArgMirrored, types: classic, compared: true, check: checkBool},
	{key: state.ArgCopies, types: classic, compared: true, check: number(1, math.MaxInt32)},
	{key: deliveryLimitKey, types: quorum, compared: true, check: checkDeliveryLimit,
		set: func(s *Settings, v mergedSetting) { s.DeliveryLimit = v.limit() }},
	{key: initialSize, types: quorum, compared: true, check: number(1, math.MaxInt64)},
	{key: queueType, types: anyType, compared: true}, // checkQueue checks it before all others
	{key: "x-dead-letter-strategy", types: quorum, check: func(v any, _ door.Table) string {
		return oneOf(v, "invalid_dlx_strategy", "at-most-once", atLeastOnce)
	}, set: func(s *Settings, v mergedSetting) {
		word, _ := v.text()
		s.KeepLetters = word == atLeastOnce
	}},
	{key: "x-max-in-memory-bytes", types: quorum, check: number(0, math.MaxInt64)},
	{key: "x-max-in-memory-length", types: quorum, check: number(0, math.MaxInt64)},
	{key: targetSize, types: anyType}, // RabbitMQ accepts it for all queue types
	{key: leaderLocator, types: anyType, check: func(v any, _ door.Table) string {
		return oneOf(v, "invalid_queue_locator_arg", "client-local", "balanced", "random", "least-leaders", "min-masters")
	}},
	{key: maxAge, types: stream, compared: true, check: checkMaxAge},
	{key: segmentSize, types: stream, compared: true, check: number(0, math.MaxInt64)},
	{key: "x-initial-cluster-size", types: stream, compared: true, check: number(1, math.MaxInt64)},
	{key: filterSize, types: anyType, check: number(0, math.MaxInt64)}, // RabbitMQ accepts it for all queue types
	retryArgument(policy.RetryType), retryArgument(policy.RetryMin), retryArgument(policy.RetryMax),
	retryArgument(policy.RetryMultiplier),
}

// Keys of arguments that code outside queueArguments also reads.
const (
	singleActive  = "x-single-active-consumer"
	queueType     = state.ArgQueueType
	leaderLocator = "x-queue-leader-locator"
	initialSize   = "x-quorum-initial-group-size"
	targetSize    = "x-quorum-target-group-size"
)

const atLeastOnce = "at-least-once"

// checkDeliveryLimit checks x-delivery-limit. It allows negative numbers, by which clients of RabbitMQ 4 ask for no limit. A string is accepted
// but sets no limit, as in RabbitMQ; Ineffective reports that case.
func checkDeliveryLimit(v any, _ door.Table) string {
	_, isText := v.(string)
	if _, ok := field.Integer(v); !ok && !isText {
		return notInteger(v)
	}
	return ""
}

var overflows = map[string]queue.Overflow{
	"drop-head": queue.DropHead, "reject-publish": queue.RejectPublish, "reject-publish-dlx": queue.RejectPublishDLX,
}

func checkOverflow(v any, _ door.Table) string {
	return oneOf(v, "invalid_overflow", "drop-head", "reject-publish", "reject-publish-dlx")
}

func priority(v any, args door.Table) string {
	if n, ok := field.Integer(v); ok && n > maxPriority {
		return fmt.Sprintf("{max_value_exceeded,%d}", n)
	}
	return number(0, maxPriority)(v, args)
}

func checkDeadLetterKey(v any, args door.Table) string {
	_, there := args["x-dead-letter-exchange"]
	if _, ok := v.(string); !ok {
		return wrongTypeFault(v)
	}
	if !there {
		return "routing_key_but_no_dlx_defined"
	}
	return ""
}

func invalidArgument(key, queue, vhost, fault string) error {
	return door.Errorf(door.PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s': %s", key, queue, vhost, fault)
}

// Settings are the settings that result from a queue's arguments and policies. They may change while the queue runs.
type Settings struct {
	queue.Settings
	DeadLetters DeadLetters
}

// DeadLetters says where a queue's dead letters go, if On is set. Unless HasKey is set, a dead letter keeps its original routing keys.
type DeadLetters struct {
	On       bool
	Exchange string
	HasKey   bool
	Key      string
	// Due is set if the messages are not really dead, but were delayed by the exchange. When their time has come, they are routed through
	// it unchanged.
	Due bool
	// Released is set together with Due if the messages were held in an MQTT table. Each is then routed through the exchange that it names
	// itself.
	Released bool
	// Keep is set if a dead letter is not dropped while a target refuses it or no target exists, but waits in its queue.
	Keep bool
}

// mergedSetting looks up one setting both in a queue's arguments (such as x-max-length) and in its policies (max-length).
type mergedSetting struct {
	key      string
	args     door.Table
	policies policy.Definition
	// policyFirst is set if the policy overrides the argument for expires and overflow, as in RabbitMQ's quorum queues.
	policyFirst bool
}

func (m mergedSetting) policyKey() string { return strings.TrimPrefix(m.key, "x-") }

// limit returns the smaller of the argument and the policy's value. Negative values are ignored.
func (m mergedSetting) limit() queue.Limit {
	n, ok := m.policies.Int(m.policyKey())
	ok = ok && n >= 0
	if a, given := field.Integer(m.args[m.key]); given && a >= 0 && (!ok || a < n) {
		n, ok = a, true
	}
	return queue.Limit{Set: ok, Value: n}
}

// capDuration caps a time in milliseconds, so that adding it to the clock cannot overflow. Only a policy can give such a long time.
func capDuration(l queue.Limit) queue.Limit {
	l.Value = min(l.Value, policy.LongestTime)
	return l
}

// text returns the argument if it is a string, and otherwise the policy's value.
func (m mergedSetting) text() (string, bool) {
	if v, ok := m.args[m.key].(string); ok {
		return v, true
	}
	return m.policies.String(m.policyKey())
}

// deliveryCount implements queue.AttemptMarker.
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

// appendCompared appends the argument key in the form in which a redeclaration is compared with it. The type classic is left out, because
// it is equivalent to naming no type.
func appendCompared(out []state.Argument, args door.Table, key string) []state.Argument {
	v, given := args[key]
	if !given || key == queueType && v == state.Classic.String() {
		return out
	}
	kind, text := rendered(v)
	return append(out, state.Argument{Key: key, Type: kind, Text: text})
}
