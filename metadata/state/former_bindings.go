package state

import (
	"encoding/json"
	"slices"
)

// AMQP cannot list the bindings of a queue, so the cluster remembers those that a shovel has to remove after an edit.

// mostFormer bounds Parameter.Former. The oldest are kept: while the list grows, the shovel does not run, and makes no binding.
const mostFormer = 64

// SourceBinding is what a shovel reads from an exchange.
type SourceBinding struct {
	Exchange string `msgpack:"x" json:"src-exchange"`
	Key      string `msgpack:"k" json:"src-exchange-key"`
}

// SourceBindingOf reads the value of a shovel. Exchange is empty if the source is a queue.
func SourceBindingOf(value string) (b SourceBinding) {
	_ = json.Unmarshal([]byte(value), &b) // a shovel that cannot be read binds nothing
	return b
}

// formerBindings returns the bindings that a shovel's queue may still have from earlier definitions, after c has replaced was. The binding of the
// new definition is not among them.
func formerBindings(was *Parameter, c *SetParameter) (former []SourceBinding) {
	now := SourceBindingOf(c.Value)
	for _, b := range slices.Concat(was.Former, c.Former, []SourceBinding{SourceBindingOf(was.Value)}) {
		if b.Exchange != "" && b != now && !slices.Contains(former, b) && len(former) < mostFormer {
			former = append(former, b)
		}
	}
	return former
}
