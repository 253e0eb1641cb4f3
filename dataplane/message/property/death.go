package property

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// Death is one dying of a message, as x-death tells it.
type Death struct {
	Queue  string
	Reason string // rejected, expired, maxlen
	Time   field.Timestamp
	// Exchange is where the message goes now. HasKey: under Key alone, else under all the keys that it had.
	Exchange string
	HasKey   bool
	Key      string
}

// DeadLetter is the message as it goes to a dead letter exchange (RabbitMQ's rabbit_dead_letter): its death is counted in x-death,
// its first and last ones are kept in x-first-death-… and x-last-death-…, and it does not expire by itself any more.
func DeadLetter(m *message.Message, d Death) (message.Message, error) {
	var p List
	if len(m.Properties) > 0 {
		var err error
		if p, err = Decode(m.Properties); err != nil {
			return message.Message{}, fmt.Errorf("make a dead letter: %w", err)
		}
	}
	if p.Headers == nil || p.Present&Headers == 0 {
		p.Headers = field.Table{}
	}
	out := *m
	out.RoutingKey = restoreKeys(m, p.Headers, d.Queue)
	keys := []any{out.RoutingKey}
	if cc, ok := p.Headers["CC"].([]any); ok {
		for _, key := range cc {
			if _, ok := key.(string); ok {
				keys = append(keys, key)
			}
		}
	}
	entry := field.Table{
		"reason": d.Reason, "queue": d.Queue, "time": d.Time, "exchange": m.Exchange, "routing-keys": keys, "count": int64(1),
	}
	if p.Present&Expiration != 0 {
		entry["original-expiration"] = p.Expiration
		if ms, err := ParseExpiration([]byte(p.Expiration)); err == nil {
			entry["original-expiration"] = strconv.FormatInt(ms, 10)
		}
	}
	countDeath(p.Headers, entry)
	delete(p.Headers, Releases)
	out.Exchange, out.Expiry = d.Exchange, 0
	if d.HasKey {
		out.RoutingKey = d.Key
		delete(p.Headers, "CC")
		delete(p.Headers, "BCC")
	}
	p.Present = p.Present&^Expiration | Headers
	b, err := Append(nil, p)
	if err != nil {
		return message.Message{}, fmt.Errorf("make a dead letter: %w", err)
	}
	out.Properties = b
	return out, nil
}

// countDeath puts the death in front, or raises the count of the same queue's and reason's, which then stands in front.
func countDeath(headers, entry field.Table) {
	old, diedBefore := headers["x-death"].([]any)
	for _, field := range []string{"reason", "queue", "exchange"} {
		headers["x-last-death-"+field] = entry[field]
		if !diedBefore {
			headers["x-first-death-"+field] = entry[field]
		}
	}
	if i := slices.IndexFunc(old, func(e any) bool { return sameDeath(e, entry) }); i >= 0 {
		maps.Copy(entry, old[i].(field.Table))
		count, _ := field.Integer(entry["count"])
		entry["count"] = count + 1
		if _, had := old[i].(field.Table)["original-expiration"]; !had {
			delete(entry, "original-expiration")
		}
		old = slices.Delete(old, i, i+1)
	}
	headers["x-death"] = append([]any{entry}, slices.DeleteFunc(old, func(e any) bool { return !wellFormedDeath(e) })...)
}

// wellFormedDeath says whether an element of x-death has all that a broker writes. RabbitMQ drops the others.
func wellFormedDeath(e any) bool {
	t, _ := e.(field.Table)
	for _, field := range []string{"exchange", "queue", "routing-keys", "reason", "count", "time"} {
		if _, ok := t[field]; !ok {
			return false
		}
	}
	return true
}

// sameDeath compares only texts: a client may have put anything there.
func sameDeath(e any, t field.Table) bool {
	d, ok := e.(field.Table)
	if !ok {
		return false
	}
	for _, key := range []string{"queue", "reason"} {
		a, isText := d[key].(string)
		if b, ok := t[key].(string); !isText || !ok || a != b {
			return false
		}
	}
	return true
}

// Cycles tells whether a message that died would come to a queue again without any client having had a hand in it: it was
// there before, and was rejected nowhere since. Only its last hops deaths count: the others were before a client published it.
func Cycles(headers field.Table, hops uint8, queue string) bool {
	deaths, _ := headers["x-death"].([]any)
	if hops < message.MaxHops {
		deaths = deaths[:min(len(deaths), int(hops))]
	}
	for _, e := range deaths {
		t, ok := e.(field.Table)
		if !ok || t["reason"] == "rejected" {
			return false
		}
		if t["queue"] == queue {
			return true
		}
	}
	return false
}

// DeathElsewhere is the reason of a message's last death; "" if there is none, or if it has ever died in the queue.
func DeathElsewhere(headers field.Table, queue string) (reason string) {
	const longest = 32 // a client may have put anything there
	deaths, _ := headers["x-death"].([]any)
	for i, e := range deaths {
		death, _ := e.(field.Table)
		if name, _ := death["queue"].(string); name == queue {
			return ""
		}
		if text, _ := death["reason"].(string); i == 0 && len(text) <= longest {
			reason = text
		}
	}
	return reason
}

// DiedIn tells whether a message has died in a queue before.
func DiedIn(headers field.Table, queue string) bool {
	deaths, _ := headers["x-death"].([]any)
	return slices.ContainsFunc(deaths, func(e any) bool {
		t, _ := e.(field.Table)
		return t["queue"] == queue
	})
}

// Stay is how a message came to a queue in which it has died.
type Stay struct {
	Queue, Exchange, Key string
	// After is a time that is not later than the message's arrival, or 0 if x-death has none.
	After field.Timestamp
}

// Path returns the queues in which a message has died since a client last published or rejected it, the newest first. hops is as in Cycles.
func Path(headers field.Table, hops uint8) (path []Stay) {
	deaths, _ := headers["x-death"].([]any)
	for i, e := range deaths {
		death, _ := e.(field.Table)
		keys, _ := death["routing-keys"].([]any)
		if hops < message.MaxHops && i == int(hops) || death["reason"] == "rejected" || len(keys) == 0 {
			break
		}
		var stay Stay
		stay.Queue, _ = death["queue"].(string)
		stay.Exchange, _ = death["exchange"].(string)
		stay.Key, _ = keys[0].(string)
		// An entry that counts several deaths describes the first one, which the next entry may have followed.
		if count, _ := field.Integer(death["count"]); count == 1 && i+1 < len(deaths) {
			previous, _ := deaths[i+1].(field.Table)
			stay.After, _ = previous["time"].(field.Timestamp)
		}
		path = append(path, stay)
	}
	return path
}

// WithDeliveryCount is the message with the header x-delivery-count, as RabbitMQ's quorum queues send it: how often the message was given
// back. One whose properties cannot be read stays as it is.
func WithDeliveryCount(m message.Message, count int) message.Message {
	return WithIntegerHeader(m, "x-delivery-count", int64(count))
}
