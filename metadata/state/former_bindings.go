package state

import (
	"encoding/json"
	"slices"
)

// A shovel that reads from an exchange binds a queue to it. When an edit changes the exchange or the key, the shovel must remove the old
// binding. AMQP cannot list the bindings of a queue, so the cluster remembers these former bindings.

// maxFormerBindings limits the length of Parameter.FormerBindings. The oldest entries are kept, because the list grows only while the shovel does not run,
// and so makes no new binding.
const maxFormerBindings = 64

// SourceBinding is the exchange and the binding key from which a shovel reads.
type SourceBinding struct {
	Exchange string `msgpack:"x" json:"src-exchange"`
	Key      string `msgpack:"k" json:"src-exchange-key"`
}

// SourceBindingOf extracts the source from a shovel's JSON definition. Exchange is empty if the source is a queue.
func SourceBindingOf(value string) (b SourceBinding) {
	_ = json.Unmarshal([]byte(value), &b) // a shovel that cannot be read binds nothing
	return b
}

// formerBindings returns the bindings that a shovel's queue may still have from earlier definitions, after c has replaced was. The binding of the
// new definition is not among them.
func formerBindings(was *Parameter, c *SetParameter) (former []SourceBinding) {
	now := SourceBindingOf(c.Value)
	for _, b := range slices.Concat(was.FormerBindings, c.FormerBindings, []SourceBinding{SourceBindingOf(was.Value)}) {
		if b.Exchange != "" && b != now && !slices.Contains(former, b) && len(former) < maxFormerBindings {
			former = append(former, b)
		}
	}
	return former
}
