package info

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file describes the effects of a change of the topology, which package harm finds by comparing the metadata before and after it.

// EffectKind is the class of an Effect. Operators accept losses by their kind, so the names never change.
type EffectKind string

// The kinds of losses.
const (
	// EffectDrops means that a limit, a retention or a missing route for dead letters removes messages.
	EffectDrops EffectKind = "drops"
	// EffectDeletes means that a queue with messages or consumers is deleted, or will expire.
	EffectDeletes EffectKind = "deletes"
	// EffectCopies means that a queue gets fewer copies, weaker rules for confirms, synchronisation or promotion, or other settings
	// from a policy because its type changes.
	EffectCopies EffectKind = "copies"
	// EffectRoutes means that a route for dead letters, an alternate exchange, a federation link or the bindings of an exchange end.
	EffectRoutes EffectKind = "routes"
	// EffectLockout means that the user who makes the change loses access.
	EffectLockout EffectKind = "lockout"
)

// The kinds of effects that lose nothing, and so need no consent.
const (
	// EffectDeadLetters means that messages move to another queue as dead letters.
	EffectDeadLetters EffectKind = "dead-letters"
	// EffectRights means that a user loses tags or permissions.
	EffectRights EffectKind = "rights"
	// EffectUnsynchronised means that messages keep a single copy until an operator synchronises their queue.
	EffectUnsynchronised EffectKind = "unsynchronised"
	// EffectPassedOver means that a policy matches queues, but does not apply to them.
	EffectPassedOver EffectKind = "passed-over"
	// EffectTie means that two policies of the same priority match a queue.
	EffectTie EffectKind = "tie"
	// EffectNote is any other consequence that an operator may not expect.
	EffectNote EffectKind = "note"
)

// LossKinds returns the kinds of losses, the gravest first.
func LossKinds() []EffectKind {
	return []EffectKind{EffectDrops, EffectDeletes, EffectCopies, EffectRoutes, EffectLockout}
}

// IsLoss reports whether Warren's own commands refuse an effect of this kind until it is accepted.
func (k EffectKind) IsLoss() bool { return slices.Contains(LossKinds(), k) }

// Undo says how the messages that an effect removes can be brought back. It is empty if they cannot.
type Undo string

// The ways to bring messages back.
const (
	UndoReplay        Undo = "replay"         // replay the messages that a length limit has removed
	UndoReplayExpired Undo = "replay-expired" // replay the expired messages
	UndoUndelete      Undo = "undelete"       // undelete the queue
	UndoUndeleteVHost Undo = "undelete-vhost" // undelete the virtual host
)

// UnknownMessages stands for a number of messages that is not known, and may be large.
const UnknownMessages int64 = -1

// AffectedObject is one of the objects of an Effect.
type AffectedObject struct {
	Name string `json:"name"`
	// Messages is the most messages that the effect concerns, or UnknownMessages. It is 0 for an effect that counts no messages.
	Messages int64 `json:"messages,omitempty"`
}

// Effect is one consequence of a change for one or more objects of the same type in one virtual host.
//
// Its sentence consists of Cause, Verb, the number of messages, Lead, the objects and Detail: "policy 'short'", "drop", "up to 4,900
// messages", "of", "queue 'invoices'", " at its length limit". Without a Verb, it consists of the objects, a colon and Detail. Neither the
// sentence nor the Remedy names an option of a tool, because each front end has its own way to accept a loss.
type Effect struct {
	Kind  EffectKind `json:"kind"`
	VHost string     `json:"vhost"`
	// ObjectType is "queue", "stream", "exchange", "shovel", "policy" or "user".
	ObjectType string `json:"object_type"`
	// Objects lists all affected objects, those with the most messages first.
	Objects []AffectedObject `json:"objects"`

	Cause string `json:"cause,omitempty"`
	// Verb is a regular verb in the infinitive.
	Verb   string `json:"verb,omitempty"`
	Lead   string `json:"lead,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Remedy says how to avoid the effect. It may be empty.
	Remedy string `json:"remedy,omitempty"`
	Undo   Undo   `json:"undo,omitempty"`
	// Since is a time shortly before the change, in the format of RFC 3339. It is set if Undo is a replay, which is to leave out the messages
	// that were removed earlier.
	Since string `json:"since,omitempty"`
}

// Messages returns the most messages that the effect concerns in all its objects, or UnknownMessages.
func (e Effect) Messages() (total int64) {
	for _, o := range e.Objects {
		if o.Messages == UnknownMessages {
			return UnknownMessages
		}
		total += o.Messages
	}
	return total
}

// MergeEffects joins the effects that differ only in their objects.
func MergeEffects(effects []Effect) (merged []Effect) {
	positions := map[string]int{}
	for _, e := range effects {
		objects := e.Objects
		e.Objects = nil
		key := fmt.Sprintf("%#v", e)
		if _, known := positions[key]; !known {
			positions[key], merged = len(merged), append(merged, e)
		}
		merged[positions[key]].Objects = append(merged[positions[key]].Objects, objects...)
	}
	return merged
}

// Names returns the names of the effect's objects.
func (e Effect) Names() []string {
	names := make([]string, len(e.Objects))
	for i, o := range e.Objects {
		names[i] = o.Name
	}
	return names
}

// String returns the sentence for a change that is made.
func (e Effect) String() string { return e.sentence(e.Verb + "s") }

// Predicted returns the sentence for a change that is only tried, or refused.
func (e Effect) Predicted() string { return e.sentence("would " + e.Verb) }

// Advice returns the predicted sentence with the remedy.
func (e Effect) Advice() string { return e.WithRemedy(e.Predicted()) }

// OmittedEffects returns the sentence that stands for the effects for which a report has no room.
func OmittedEffects(effects []Effect) string {
	return fmt.Sprintf("%d more effects are not shown, of which %d are losses", len(effects), len(Accepted{}.Unaccepted(effects)))
}

// WithRemedy appends the effect's Remedy, if it has one, to one of its sentences.
func (e Effect) WithRemedy(sentence string) string {
	if e.Remedy == "" {
		return sentence
	}
	return sentence + "; " + e.Remedy
}

func (e Effect) sentence(verb string) string {
	objects := someNames(e.ObjectType, e.Names())
	if len(e.Objects) == 0 {
		return e.Detail
	}
	if e.Verb == "" {
		return objects + ": " + e.Detail
	}
	words := []string{e.Cause, verb, amountOfMessages(e.Messages()), e.Lead, objects}
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " ") + e.Detail
}

// amountOfMessages words a predicted number of messages. It returns the empty string for 0.
func amountOfMessages(n int64) string {
	switch n {
	case 0:
		return ""
	case 1:
		return "1 message"
	case UnknownMessages:
		return "an unknown number of messages"
	}
	digits := strconv.FormatInt(n, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return fmt.Sprintf("up to %s messages", digits)
}

// MarshalJSON adds what a client of the HTTP API would otherwise have to derive: the predicted sentence as "text", whether the effect is a
// "loss", and the value for the header Warren-Accept that accepts it.
func (e Effect) MarshalJSON() ([]byte, error) {
	type fields Effect
	return json.Marshal(struct {
		fields
		Text   string `json:"text"`
		Loss   bool   `json:"loss"`
		Accept string `json:"accept,omitempty"`
	}{fields(e), e.Predicted(), e.Kind.IsLoss(), AcceptanceOf([]Effect{e}).String()})
}
