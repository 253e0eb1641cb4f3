package adopt

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message/field"
)

// Bindings are copied between the clusters as JSON, which has fewer types than AMQP. A binding that matches headers can therefore arrive
// with a different value, and then matches different messages. This file finds such bindings.

// RabbitMQ's HTTP API writes listedVoid for a void value, and listedBinary in front of a value that is not UTF-8.
const (
	listedVoid   = "undefined"
	listedBinary = "Not UTF-8, base64 is: "
)

// inexactBindings is the operator's warning about bindings that may route differently after the move.
const inexactBindings = "these bindings have a key or a header's value that may not arrive as it is, and may then match nothing; " +
	"bind them again by AMQP after the move"

// bindingFindings adds the findings about bindings and server-named queues that do not arrive as they are.
func (e inventory) bindingFindings(add func(risk, text string, about []string)) {
	add("binding-values", inexactBindings, e.topology.inexact())
	add("temporary-queues", "RabbitMQ cannot declare these server-named queues, so they stay behind, and what is published for them is lost",
		// destinationQueues holds the queues as the other cluster will have them, back means a move from Warren to RabbitMQ, and absent that a queue
		// does not exist there yet. RabbitMQ reserves the names that begin with "amq.".
		names(e.destinationQueues, func(q queue) bool { return e.back && q.absent && q.hasReservedName() && q.isMovable() }))
	add("", "the arguments of these bindings can get other types, and then a client's unbind does not find them; delete them by the HTTP API instead",
		e.topology.retypedBindings())
}

// inexact names the bindings of t that may route differently in the other cluster.
func (t topology) inexact() []string {
	matching := t.matchingHeaders()
	return t.bindingsWith(func(b binding) bool { return !isText(b.RoutingKey) || matching[b.Source] && !t.exact(b) })
}

// retypedBindings names the bindings whose arguments change their types in the move, so that a client's unbind no longer finds them.
func (t topology) retypedBindings() []string {
	return t.bindingsWith(func(b binding) bool {
		return !b.isMQTTSubscription() && slices.ContainsFunc(b.Arguments, func(a info.Argument) bool {
			return a.Value.Kind != info.KindLongStr && a.Value.Kind != info.KindBool
		})
	})
}

func (t topology) bindingsWith(f func(binding) bool) []string {
	return slices.Compact(slices.Sorted(slices.Values(filterMap(t.Bindings, func(b binding) (string, bool) {
		return fmt.Sprintf("from '%s' to '%s'", b.Source, b.Destination), f(b)
	}))))
}

// matchingHeaders are the exchanges that route by their bindings' arguments.
func (t topology) matchingHeaders() map[string]bool {
	all := map[string]bool{}
	for _, x := range t.Exchanges {
		all[x.Name] = x.Type == exchange.Headers || x.Type == exchange.Delayed && textOf(x.Arguments, "x-delayed-type") == exchange.Headers
	}
	return all
}

// exact reports whether the values that a binding matches mean the same after a trip through JSON.
func (t topology) exact(b binding) bool {
	values := b.table // the arguments with their exact types; only for Warren's bindings
	if values == nil {
		values = field.TableOf(b.Arguments)
	}
	// Arguments that begin with "x-" are matched only under x-match all-with-x or any-with-x.
	withX := strings.HasSuffix(textOf(b.Arguments, "x-match"), "-with-x")
	for name, v := range values {
		if (withX || !strings.HasPrefix(name, "x-")) && (!isText(name) || !survivesJSON(v, t.isOldCluster)) {
			return false
		}
	}
	return true
}

// survivesJSON reports whether an argument's value matches the same headers after a trip through JSON. listed says that the
// value comes from the old cluster's HTTP API, which writes some values as special strings.
func survivesJSON(value any, listed bool) bool {
	switch v := value.(type) {
	case nil, door.Table, []any: // within lists and tables, the types must be equal, too
		return false
	case door.Decimal, float32, float64: // a decimal is listed as a float, and a whole float is read as an integer
		return false
	case door.Timestamp: // RabbitMQ never matches a timestamp
		return false
	case string:
		return isText(v) && (!listed || v != listedVoid && !strings.HasPrefix(v, listedBinary))
	case []byte:
		return isText(string(v))

	}
	return true
}

// isText reports whether s is valid UTF-8 without the replacement character, which JSON substitutes for invalid bytes.
func isText(s string) bool { return !strings.ContainsRune(s, utf8.RuneError) }

// declarable returns t without the parts for which RabbitMQ would refuse the whole import: bindings to a queue that it cannot declare, and
// void arguments. A binding whose matching depends on a void argument is left out entirely.
func (t topology) declarable(other topology) topology {
	if !other.isOldCluster {
		return t
	}
	has, matching, all := other.objects(), t.matchingHeaders(), t.Bindings
	t.Bindings = nil
	for _, b := range all {
		to := object{b.DestinationKind, b.Destination}
		if to.kind == kindQueue && (queue{Name: to.name}).hasReservedName() && !has[to] {
			continue
		}
		if !has[object{"binding", identity(b.Binding)}] && slices.ContainsFunc(b.Arguments, hasVoid) {
			if matching[b.Source] && !t.exact(b) {
				continue
			}
			b.Arguments = except(b.Arguments, hasVoid)
		}
		t.Bindings = append(t.Bindings, b)
	}
	return t
}

// hasVoid reports whether an argument is void, or contains a void value at any depth.
func hasVoid(a info.Argument) bool {
	return a.Value.Kind == info.KindVoid || slices.ContainsFunc(a.Value.Table, hasVoid) ||
		slices.ContainsFunc(a.Value.List, func(v info.Value) bool { return hasVoid(info.Argument{Value: v}) })
}
