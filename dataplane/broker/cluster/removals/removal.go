// Package removals writes purges and deletions of messages to the log and to the cluster's history, with who asked for them and how many
// messages they removed.
//
// The node that carries out a request describes it as a [Removal], and hands that to its [Recorder]. Nothing is recorded for an empty
// queue. A user who removes messages very often gets summaries instead of single entries.
package removals

import (
	"fmt"
	"time"

	"warren/dataplane/door"
	"warren/metadata/state"
)

// Removal is a purge or a deletion of messages.
type Removal struct {
	Kind  Kind
	VHost string
	Queue string // "" for VHostDeleted
	By    Actor
	// Cause is set if the broker deletes the queue by itself.
	Cause state.DeletionCause
	Count
	// Unconfirmed means that the request was sent but not answered, so the messages may or may not be gone.
	Unconfirmed bool
	// Detail is appended to the description, unless it is empty.
	Detail string
	// At is the time of the removal by the cluster's clock. The zero value means now.
	At time.Time
}

// Kind says how messages were removed. Its value is the message of the line in the log.
type Kind string

// All kinds of removals.
const (
	Purged          Kind = "queue purged"
	QueueDeleted    Kind = "queue deleted with messages"
	QueueExpired    Kind = "unused queue has expired, and its messages are deleted with it"
	VHostDeleted    Kind = "virtual host deleted with messages"
	Destroyed       Kind = "deleted queue destroyed before its time"
	MessagesDeleted Kind = "selected messages deleted"
)

// Count is how many messages were removed. If Incomplete is set, there may have been any number more than Messages.
type Count struct {
	Messages   uint64
	Incomplete bool
	// Transient is how many of the Messages are known not to be on disk, so that no undeletion brings them back.
	Transient uint64
}

// Plus returns the sum of two counts.
func (c Count) Plus(other Count) Count {
	return Count{c.Messages + other.Messages, c.Incomplete || other.Incomplete, c.Transient + other.Transient}
}

// Persistent returns how many of the counted messages an undeletion can bring back.
func (c Count) Persistent() uint64 { return c.Messages - min(c.Transient, c.Messages) }

// MayReturn reports whether an undeletion may bring any message back.
func (c Count) MayReturn() bool { return c.Incomplete || c.Persistent() > 0 }

// words describes the count for a sentence. An incomplete count never reads as zero.
func (c Count) words() string {
	noun := "messages"
	if c.Messages == 1 {
		noun = "message"
	}
	switch {
	case !c.Incomplete:
		return fmt.Sprint(c.Messages, " ", noun)
	case c.Messages > 0:
		return fmt.Sprint("at least ", c.Messages, " ", noun)
	}
	return "an unknown number of messages"
}

// logFields describes the count for the log. An incomplete count never reads as zero.
func (c Count) logFields() []any {
	switch {
	case !c.Incomplete:
		return []any{"messages", c.Messages}
	case c.Messages > 0:
		return []any{"messages", "unknown", "at_least", c.Messages}
	}
	return []any{"messages", "unknown"}
}

// Actor is who has asked for a removal.
type Actor struct {
	// Name is the same for all requests of one actor, such as "user ada". Each name has its own limit on entries.
	Name string
	// Description is the name together with where the request came from. If it is empty, Name is shown.
	Description string
}

// The actors that are not users.
var (
	// Broker is the broker itself, which deletes a queue by the queue's own rules, or for a shovel or a federation link.
	Broker = Actor{Name: "the broker"}
	// Restore is a restore of a backup that replaces the messages of a queue.
	Restore = Actor{Name: "a restore of a backup"}
)

const toolsName = "the tools"

// Tool returns the actor for a command-line tool, which has no user.
func Tool(description string) Actor { return Actor{toolsName, description} }

// User returns the actor for a user's request.
func User(u door.User) Actor {
	if u.System {
		return Broker
	}
	a := Actor{Name: "user " + u.Name}
	if u.Address != "" {
		a.Description = a.Name + " at " + u.Address
	}
	return a
}

func (a Actor) String() string {
	if a.Description == "" {
		return a.Name
	}
	return a.Description
}

// sentence describes the removal for the history.
func (r Removal) sentence() string {
	was, were := "was", "were"
	if r.Unconfirmed {
		was, were = "may have been", "may have been"
	}
	var text string
	switch r.Kind {
	case Purged:
		text = fmt.Sprintf("queue '%s' %s purged of %s by %s", r.Queue, was, r.words(), r.By)
	case QueueDeleted:
		text = fmt.Sprintf("queue '%s' %s deleted with %s by %s", r.Queue, was, r.words(), r.By)
	case QueueExpired:
		text = fmt.Sprintf("queue '%s' was unused, and expired with %s", r.Queue, r.words())
	case VHostDeleted:
		text = fmt.Sprintf("virtual host '%s' %s deleted with %s by %s", r.VHost, was, r.words(), r.By)
	case Destroyed:
		text = fmt.Sprintf("the deleted queue '%s' %s destroyed with %s by %s", r.Queue, was, r.words(), r.By)
	case MessagesDeleted:
		if r.Messages == 1 {
			were = was
		}
		text = fmt.Sprintf("%s %s deleted from queue '%s' by %s", r.words(), were, r.Queue, r.By)
	}
	if r.Detail != "" {
		text += "; " + r.Detail
	}
	return text
}

// logFields describes the removal for the log.
func (r Removal) logFields() []any {
	fields := []any{"vhost", r.VHost}
	if r.Queue != "" {
		fields = append(fields, "queue", r.Queue)
	}
	fields = append(append(fields, r.Count.logFields()...), "by", r.By.String())
	if r.Unconfirmed {
		fields = append(fields, "outcome", "unknown")
	}
	if r.Detail != "" {
		fields = append(fields, "detail", r.Detail)
	}
	return fields
}
