package declare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// Note says why an argument of a queue or an exchange has no effect.
type Note struct{ Argument, Reason string }

// Ineffective returns a note for each queue argument that seems to ask for a feature, but that Warren does not act on. Other unknown
// arguments are assumed to be the application's own data.
func Ineffective(args door.Table) (notes []Note) {
	for _, key := range slices.Sorted(maps.Keys(args)) {
		meant := normalisedKey(key)
		_, isInteger := field.Integer(args[key])
		switch {
		case asksToDeduplicate(key, args[key]):
			notes = append(notes, Note{key, noDeduplication})
		case key == "x-consumer-timeout" && !isInteger:
			notes = append(notes, Note{key, "it must be an integer, in milliseconds"})
		case key == "x-delivery-limit" && !isInteger:
			notes = append(notes, Note{key, "it must be an integer"})
		case key == targetSize && args[queueType] != state.Quorum.String():
			notes = append(notes, Note{key, "only quorum queues have a group"})
		case key == "x-queue-master-locator" && locator(args) == "":
			notes = append(notes, Note{key, "it must be client-local, min-masters or random"})
		case strings.HasPrefix(meant, "x-ha-"):
			notes = append(notes, Note{key, "only policies mirror queues; set ha-mode with set_policy"})
		case meant == "x-alternate-exchange":
			notes = append(notes, Note{key, "only exchanges have an alternate exchange; a queue has x-dead-letter-exchange"})
		case meant != key && slices.ContainsFunc(queueArguments, func(a queueArgument) bool { return a.key == meant }):
			notes = append(notes, Note{key, fmt.Sprintf("the argument is spelt %s", meant)})
		}
	}
	return notes
}

// IneffectiveOnExchange is Ineffective for the arguments of an exchange.
func IneffectiveOnExchange(exchangeType string, args door.Table) (notes []Note) {
	for _, key := range slices.Sorted(maps.Keys(args)) {
		switch meant := normalisedKey(key); {
		case asksToDeduplicate(key, args[key]):
			notes = append(notes, Note{key, noDeduplication})
		case meant == "x-alternate-exchange" && args["alternate-exchange"] == nil:
			notes = append(notes, Note{key, "the argument is spelt alternate-exchange"})
		case (meant == "x-delayed-exchange" || meant == "x-delayed-type") && args[key] != false && exchangeType != exchange.Delayed:
			notes = append(notes, Note{key, "only an exchange of the type " + exchange.Delayed + " delays messages"})
		}
	}
	return notes
}

// normalisedKey normalises a key, so that misspelt arguments are recognised: lower case, hyphens for underscores, and the prefix "x-".
func normalisedKey(key string) string {
	return "x-" + strings.TrimPrefix(strings.ToLower(strings.ReplaceAll(key, "_", "-")), "x-")
}

const noDeduplication = "Warren does not deduplicate messages; let the consumers recognise repeats by an id"

// asksToDeduplicate reports whether an argument requests deduplication from RabbitMQ's deduplication plugin or from LavinMQ.
func asksToDeduplicate(key string, value any) bool {
	switch key {
	case "x-cache-size", "x-cache-ttl", "x-cache-persistence", "x-deduplication-header":
		return true
	}
	return normalisedKey(key) == "x-message-deduplication" && value != false
}
