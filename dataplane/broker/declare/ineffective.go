package declare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// Note says why an argument of a queue has no effect.
type Note struct{ Argument, Reason string }

// Ineffective returns a note for each argument that looks like a request, and that neither RabbitMQ nor Warren acts on. Other unknown
// arguments are the application's own.
func Ineffective(args door.Table) (notes []Note) {
	for _, key := range slices.Sorted(maps.Keys(args)) {
		meant := "x-" + strings.TrimPrefix(strings.ToLower(strings.ReplaceAll(key, "_", "-")), "x-")
		_, isInteger := field.Integer(args[key])
		switch {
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
