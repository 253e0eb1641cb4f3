package declare

import (
	"strings"

	"warren/dataplane/amqp"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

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
}

// SettingsOf merges the arguments of a queue, which are args, with its policies: of two limits the smaller one, else the argument
// (RabbitMQ's rabbit_queue_type_util:args_policy_lookup).
func SettingsOf(q *state.Queue, args amqp.Table) (s Settings) {
	if exchange, ok := q.HoldsFor(); ok && !state.IsHistoryQueue(q.Name) {
		return holdingSettings(exchange)
	}
	for _, a := range queueArguments {
		if a.set != nil {
			a.set(&s, merged{key: a.key, args: args, policies: q.Effective})
		}
	}
	s.DeadLetter = s.DeadLetters.On
	return s
}

// OptionsOf is what the arguments of a queue, which are args, say and policies cannot change.
func OptionsOf(q *state.Queue, args amqp.Table) queue.Options {
	if _, ok := q.HoldsFor(); ok && !state.IsHistoryQueue(q.Name) {
		return queue.Options{Delays: headerDelay{}}
	}
	o := queue.Options{AutoDelete: q.AutoDelete, HadConsumers: q.HadConsumers}
	for _, a := range queueArguments {
		if v, given := args[a.key]; given && a.fix != nil {
			a.fix(&o, v)
		}
	}
	return o
}

// SingleActive says whether only one consumer of the queue at a time is given messages.
func SingleActive(q *state.Queue) bool {
	for _, a := range q.Compared {
		if a.Key == singleActive {
			return a.Text == "true"
		}
	}
	return false
}

// merged is one setting as an argument (x-max-length) and the policies (max-length) give it.
type merged struct {
	key      string
	args     amqp.Table
	policies policy.Definition
}

func (m merged) policyKey() string { return strings.TrimPrefix(m.key, "x-") }

func (m merged) limit() queue.Limit {
	n, ok := m.policies.Int(m.policyKey())
	if a, given := integer(m.args[m.key]); given && (!ok || a < n) {
		n, ok = a, true
	}
	return queue.Limit{Set: ok && n >= 0, Value: n}
}

func (m merged) text() (string, bool) {
	if v, ok := m.args[m.key].(string); ok {
		return v, true
	}
	return m.policies.String(m.policyKey())
}
