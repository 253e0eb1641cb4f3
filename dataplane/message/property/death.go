package property

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// This file maintains and reads x-death, the header in which a message records its deaths. A message dies in a queue when that queue
// dead-letters it. x-death has one entry for each queue and reason, the newest first.

// Death describes one dead-lettering of a message, for the header x-death.
type Death struct {
	Queue  string
	Reason string // rejected, expired, maxlen
	Time   field.Timestamp
	// Exchange is the dead letter exchange. If HasKey is set, the message is routed with Key alone, and otherwise with all its original
	// keys.
	Exchange string
	HasKey   bool
	Key      string
}

// DeadLetter returns the message as it is published to a dead letter exchange (RabbitMQ's rabbit_dead_letter). The death is counted in
// x-death, the first and the last death are recorded in x-first-death-… and x-last-death-…, and the message's own expiration is
// removed.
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
	// A message that an operator has sent back to the queue (HeaderSentBack) arrived with the queue's name as its key, so it gets the keys
	// of its last death there again.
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
	addToXDeath(p.Headers, entry)
	// HeaderReleases is an internal count of requeues (format.go), which is never stored.
	delete(p.Headers, HeaderReleases)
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

// addToXDeath puts entry at the front of x-death. If there is an entry for the same queue and reason, it raises that entry's count and moves
// it to the front instead.
func addToXDeath(headers, entry field.Table) {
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

// wellFormedDeath reports whether an element of x-death has all fields that a broker writes. RabbitMQ drops other elements.
func wellFormedDeath(e any) bool {
	t, _ := e.(field.Table)
	for _, field := range []string{"exchange", "queue", "routing-keys", "reason", "count", "time"} {
		if _, ok := t[field]; !ok {
			return false
		}
	}
	return true
}

// sameDeath reports whether two entries of x-death have the same queue and reason. It compares only strings, because a client may have put
// any value there.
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

// WouldCycle reports whether a dead letter would return to a queue without any client being involved: it has died in that queue before, and has
// not been rejected since. hops is how often the broker has dead-lettered the message since a client last published or rejected it. Only
// that many of the newest entries of x-death count, because older ones date from before a client republished the message. At
// message.MaxHops the count has stopped, so all entries count.
func WouldCycle(headers field.Table, hops uint8, queue string) bool {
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

// DeathElsewhere returns the reason of a message's last death. It returns "" if there is none, or if the message has ever died in the given
// queue. That tells a queue that only collects dead letters from one that is part of a retry loop.
func DeathElsewhere(headers field.Table, queue string) (reason string) {
	const longest = 32 // a client may have put any text there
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

// QueueVisit describes how a message was routed to a queue from which it was later dead-lettered.
type QueueVisit struct {
	Queue, Exchange, Key string
	// After is a lower bound for the message's arrival time, or 0 if x-death gives none.
	After field.Timestamp
}

// DeathPath returns the queues in which a message has died since a client last published or rejected it, the newest first. hops is as in WouldCycle.
func DeathPath(headers field.Table, hops uint8) (path []QueueVisit) {
	deaths, _ := headers["x-death"].([]any)
	for i, e := range deaths {
		death, _ := e.(field.Table)
		keys, _ := death["routing-keys"].([]any)
		if hops < message.MaxHops && i == int(hops) || death["reason"] == "rejected" || len(keys) == 0 {
			break
		}
		var stay QueueVisit
		stay.Queue, _ = death["queue"].(string)
		stay.Exchange, _ = death["exchange"].(string)
		stay.Key, _ = keys[0].(string)
		// An entry that counts several deaths describes the first one, so the next entry may be newer and gives no lower bound.
		if count, _ := field.Integer(death["count"]); count == 1 && i+1 < len(deaths) {
			previous, _ := deaths[i+1].(field.Table)
			stay.After, _ = previous["time"].(field.Timestamp)
		}
		path = append(path, stay)
	}
	return path
}

// WithDeliveryCount returns the message with the header x-delivery-count, which says how often it was requeued, as in RabbitMQ's quorum
// queues. A message with unreadable properties is returned unchanged.
func WithDeliveryCount(m message.Message, count int) message.Message {
	return WithIntegerHeader(m, "x-delivery-count", int64(count))
}
