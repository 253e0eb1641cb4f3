package bridge

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/queue"
	"warren/metadata/base/retry"
)

// This file inspects, declares and deletes queues at the broker at one end of a job, which is a shovel or a federation link. That broker
// need not be a Warren: amqpclient.SupportsResends tests for a capability that only Warren announces.

// copiesEvery is how often a job checks again whether its source queue still awaits lost messages from another copy.
const copiesEvery = 2 * time.Second

// QueueExpiry is the x-expires of a queue that a job declares for itself. It outlasts a long outage, and still removes the queue of
// a job that was cleared while its source could not be reached.
const QueueExpiry = 30 * 24 * time.Hour

// MayMirror reports whether the broker is a Warren, where the argument state.ArgMirrored gives a classic queue a mirror on every node.
func (c *Connection) MayMirror() bool { return amqpclient.SupportsResends(c.ServerProperties) }

// Do runs f on a new channel, so that a refusal closes only that channel.
func (c *Connection) Do(f func(*amqpclient.Channel) error) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	return f(ch)
}

// Declare declares a queue, or finds it.
func (c *Connection) Declare(d door.QueueDeclare) (q door.QueueInfo, err error) {
	err = c.Do(func(ch *amqpclient.Channel) (err error) { q, err = ch.QueueDeclare(d); return err })
	return q, err
}

// Inspect counts a queue's ready messages and its consumers.
func (c *Connection) Inspect(name string) (door.QueueInfo, error) {
	q, err := c.Declare(door.QueueDeclare{Name: name, Passive: true})
	if err != nil {
		return q, fmt.Errorf("inspect queue '%s': %w", name, err)
	}
	return q, nil
}

// ExistingQueues returns those of the named queues that exist at the broker, without duplicates. A queue that the user may not access counts as
// never declared.
func (c *Connection) ExistingQueues(names ...string) (found []string, err error) {
	for _, name := range names {
		if slices.Contains(found, name) {
			continue
		}
		switch _, err := c.Inspect(name); {
		case err == nil:
			found = append(found, name)
		case !amqpclient.IsNotFound(err) && !amqpclient.HasReplyCode(err, door.AccessRefused):
			return nil, err
		}
	}
	return found, nil
}

// ErrAwaitsCopy means that a queue is not known to be empty, whatever its length is.
var ErrAwaitsCopy = errors.New("it may get lost messages back from a copy that is away or not synchronised: " +
	"start that copy's node, or give the copy up")

// InspectComplete is Inspect for callers that rely on the length being all that the queue will deliver. It returns
// ErrAwaitsCopy if a mirror may still bring lost messages back.
func (c *Connection) InspectComplete(name string) (door.QueueInfo, error) {
	q, err := c.Inspect(name) // unlike the declaration below, this waits for a master
	if err != nil || !amqpclient.SupportsResends(c.ServerProperties) {
		return q, err
	}
	// With queue.ArgIfWhole, the declaration is refused while another copy may still bring lost messages back.
	q, err = c.Declare(door.QueueDeclare{Name: name, Passive: true, Arguments: door.Table{queue.ArgIfWhole: true}})
	if amqpclient.HasReplyCode(err, door.PreconditionFailed) {
		err = ErrAwaitsCopy
	}
	if err != nil {
		return q, fmt.Errorf("inspect queue '%s': %w", name, err)
	}
	return q, nil
}

// AwaitCopies waits until a queue expects no lost messages from another copy, and reports whether it had to wait. Meanwhile progress shows
// the reason for the wait.
func (c *Connection) AwaitCopies(ctx context.Context, name string, progress *Progress) (waited bool, err error) {
	for {
		_, err := c.InspectComplete(name)
		if !errors.Is(err, ErrAwaitsCopy) {
			if waited {
				progress.Refused(nil)
			}
			return waited, err
		}
		waited = true
		progress.Refused(err)
		if !retry.Sleep(ctx, copiesEvery) {
			return true, ctx.Err()
		}
	}
}

// EnsureQueue inspects a queue, and declares it as durable if it is missing, unless predeclared is set.
func (c *Connection) EnsureQueue(name string, predeclared bool, args map[string]any) (door.QueueInfo, error) {
	q, err := c.Inspect(name)
	if predeclared || !amqpclient.HasReplyCode(err, door.NotFound) {
		return q, err
	}
	if q, err = c.Declare(door.QueueDeclare{Name: name, Durable: true, Arguments: Table(args)}); err != nil {
		return q, fmt.Errorf("declare queue '%s': %w", name, err)
	}
	return q, nil
}

// DeleteQueue deletes a queue with its messages.
func (c *Connection) DeleteQueue(name string) error {
	if err := c.MayRemove(); err != nil {
		return fmt.Errorf("delete queue '%s': %w", name, err)
	}
	if err := c.Do(func(ch *amqpclient.Channel) error { return ch.QueueDelete(door.QueueDelete{Name: name}) }); err != nil {
		return fmt.Errorf("delete queue '%s': %w", name, err)
	}
	return nil
}

// ShortenName shortens a name that exceeds AMQP's limit of 255 bytes. A hash keeps different names different.
func ShortenName(name string) string {
	if len(name) <= math.MaxUint8 {
		return name
	}
	return fmt.Sprintf("%s %.8x", strings.ToValidUTF8(name[:230], ""), sha256.Sum256([]byte(name)))
}

// Table converts a decoded JSON object to AMQP arguments. Whole numbers become longs, and other numbers doubles.
func Table(object map[string]any) door.Table {
	t := door.Table{}
	for name, v := range object {
		t[name] = fieldOf(v)
	}
	return t
}

// fieldOf converts a decoded JSON value to the value of an AMQP field.
func fieldOf(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, _ := v.Float64() // every JSON number is valid syntax for Go
		return f
	case []any:
		list := make([]any, len(v))
		for i, e := range v {
			list[i] = fieldOf(e)
		}
		return list
	case map[string]any:
		return Table(v)
	}
	return v
}
