package declare

import (
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// SettingsOf merges a queue's decoded arguments, args, with its policies. If both give a limit, the smaller applies; for other settings the
// argument takes precedence (RabbitMQ's rabbit_queue_type_util:args_policy_lookup).
func SettingsOf(q *state.Queue, args door.Table) (s Settings) {
	if q.IsTable() {
		return tableSettings()
	}
	// HoldingExchange names the exchange whose internal queue this is. Only that of a delayed exchange has settings of its own.
	if exchange, ok := q.HoldingExchange(); ok && !state.IsHistoryQueue(q.Name) {
		return holdingSettings(exchange)
	}
	if q.Type == state.Stream {
		return Settings{Settings: queue.Settings{Majority: true, Retention: retention(args, q.Effective)}}
	}
	policies := q.Effective
	if strings.HasPrefix(q.Name, state.FanOutPrefix) { // serves MQTT subscribers that have no queue, and therefore no policy
		policies = nil
	}
	for _, a := range queueArguments {
		if a.set != nil {
			// A quorum queue's policy overrides the argument for expires and overflow.
			a.set(&s, mergedSetting{key: a.key, args: args, policies: policies, policyFirst: q.Type == state.Quorum})
		}
	}
	s.Retry, _ = retryOf(q, args)
	s.Groups, _ = groupsOf(q, args)
	if s.Retry.Attempts != nil && q.DeclaredType() == state.Classic { // a classic queue has a delivery limit only if it counts attempts
		s.DeliveryLimit = classicDeliveryLimit(args, policies)
	}
	s.DeadLetter = s.DeadLetters.On
	// Keeping dead letters requires reject-publish: a queue that drops its head could not enforce its length limit while it keeps them.
	s.KeepLetters = s.KeepLetters && s.DeadLetter && s.Overflow == queue.RejectPublish && q.DeclaredType() == state.Quorum
	s.DeadLetters.Keep = s.KeepLetters
	s.Majority = q.Type.ByMajority()
	// In a quorum queue, a consumer with a higher priority takes over from the single active consumer.
	s.PriorityTakesOver = q.DeclaredType() == state.Quorum && args["x-single-active-consumer"] == true
	return s
}

// OptionsOf returns the options that follow from a queue's decoded arguments, args. Policies cannot change them.
func OptionsOf(q *state.Queue, args door.Table) queue.Options {
	if q.IsTable() {
		return tableOptions(q.Name)
	}
	if _, ok := q.HoldingExchange(); ok && !state.IsHistoryQueue(q.Name) {
		return queue.Options{Delays: headerDelay{}}
	}
	o := queue.Options{AutoDelete: q.AutoDelete, HadConsumers: q.HadConsumers, Altered: q.Altered != 0}
	if q.Type == state.Stream {
		o.Log = offsetHeader{}
	}
	if q.DeclaredType() == state.Quorum {
		o.Attempts = deliveryCount{}
	}
	for _, a := range queueArguments {
		if v, given := args[a.key]; given && a.setOption != nil {
			a.setOption(&o, v)
		}
	}
	return o
}

// SingleActive says whether only one consumer of the queue at a time is given messages.
func SingleActive(q *state.Queue) bool {
	for _, a := range q.EquivalenceArgs {
		if a.Key == singleActive {
			return a.Text == "true"
		}
	}
	return false
}

// SettingsFromRecord is SettingsOf for a caller that has not decoded the queue's arguments. Arguments that cannot be read have no effect.
func SettingsFromRecord(q *state.Queue) Settings {
	args, _ := Arguments(q.Arguments)
	return SettingsOf(q, args)
}
