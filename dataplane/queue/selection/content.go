package selection

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/storage/backingqueue"
)

// Death says in which queue and why a message was last dead-lettered, and the exchange and routing key that it had there.
type Death struct{ Queue, Reason, Exchange, RoutingKey string }

// lastDeath reads the newest entry of the x-death header, and also returns its further routing keys. Any publisher can write the header, so
// malformed values are tolerated.
func lastDeath(p *property.Editor) (d Death, cc []any) {
	header, _ := p.Header("x-death")
	deaths, _ := header.([]any)
	if len(deaths) == 0 {
		return d, nil
	}
	last, _ := deaths[0].(field.Table)
	d = Death{Queue: name(last["queue"]), Reason: name(last["reason"])}
	keys, _ := last["routing-keys"].([]any)
	if len(keys) == 0 {
		d.RoutingKey = d.Queue // the default exchange leads back to the queue by its name
		return d, nil
	}
	d.Exchange, d.RoutingKey = name(last["exchange"]), name(keys[0])
	return d, keys[1:]
}

// name returns v if it is a string that is short enough for an AMQP name, and otherwise "".
func name(v any) string {
	if text, _ := v.(string); len(text) <= math.MaxUint8 {
		return text
	}
	return ""
}

// content is a message that a search examines. Its properties and its x-death header are decoded only on demand.
type content struct {
	message.Message
	queue        string // set only for a removed message, like removal
	removal      backingqueue.Cause
	editor       *property.Editor
	cachedDeath  Death
	deathDecoded bool
}

func (c *content) properties() *property.Editor {
	if c.editor == nil {
		c.editor = property.Edit(c.Properties)
	}
	return c.editor
}

func (c *content) death() Death {
	if !c.deathDecoded {
		c.cachedDeath, _ = lastDeath(c.properties())
		c.deathDecoded = true
	}
	return c.cachedDeath
}

// header returns a header's value as text.
func (c *content) header(name string) (text string, present bool) {
	if name == "BCC" { // hidden, as it is from consumers
		return "", false
	}
	v, present := c.properties().Header(name)
	switch v := v.(type) {
	case nil:
		return "", present
	case string:
		return v, true
	case []byte:
		return string(v), true
	}
	if b, err := json.Marshal(displayValue(v)); err == nil {
		return string(b), true
	}
	return fmt.Sprint(v), true
}

// displayValue returns a header's value as operators see it and search for it, with AMQP decimals converted to ordinary numbers.
func displayValue(v any) any {
	switch v := v.(type) {
	case field.Decimal:
		return v.Float()
	case field.Table:
		out := make(field.Table, len(v))
		for name, e := range v {
			out[name] = displayValue(e)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = displayValue(e)
		}
		return out
	}
	return v
}

// Facet is a property by which messages are grouped when they are counted: reason, source, routing_key or header:NAME. Removed
// messages also have the facets removal and queue.
type Facet string

const mostFacets = 4

func (f Facet) isOfContent() bool { return f != "removal" && f != "queue" }

// ParseFacets checks the names of facets, for a queue's messages or for removed ones.
func ParseFacets(names []string, ofRemoved bool) (all []Facet, _ error) {
	if len(names) > mostFacets {
		return nil, fmt.Errorf("it takes at most %d names", mostFacets)
	}
	for _, n := range names {
		header, ofHeader := strings.CutPrefix(n, "header:")
		switch {
		case n == "routing-key":
			n = "routing_key"
		case n == "reason", n == "source", n == "routing_key", ofHeader && name(header) != "":
		case !Facet(n).isOfContent() && !ofRemoved:
			return nil, fmt.Errorf("only removed messages can be counted by %s", n)
		case !Facet(n).isOfContent():
		case ofRemoved:
			return nil, fmt.Errorf("it takes removal, queue, reason, source, routing-key and header:NAME, not %.80q", n)
		default:
			return nil, fmt.Errorf("it takes reason, source, routing-key and header:NAME, not %.80q", n)
		}
		all = append(all, Facet(n))
	}
	return all, nil
}

// of returns the facet's value for a message.
func (f Facet) of(c *content) string {
	switch f {
	case "removal":
		return c.removal.String()
	case "queue":
		return c.queue
	case "reason":
		return c.death().Reason
	case "source":
		return c.death().Queue
	case "routing_key":
		return c.RoutingKey
	}
	text, _ := c.header(strings.TrimPrefix(string(f), "header:"))
	return text[:min(len(text), math.MaxUint8)]
}
