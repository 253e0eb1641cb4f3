package bridge

import (
	"context"
	"crypto/rand"
	"fmt"
	"reflect"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file finds out whether two sets of addresses lead to the same queue. For example, an operator edits a shovel's source address from a
// node's name to that of a load balancer. If both lead to one cluster, the shovel still uses its queue there, and the clean-up of the old
// definition must not delete that queue.

// LeadsTo reports whether the addresses in all lead to the same queue that c reaches under this name. Comparing cluster names is not
// enough: two clusters may share a name, and each node of an unnamed RabbitMQ cluster announces its own.
func (d Dialer) LeadsTo(ctx context.Context, all []parameter.URI, vhost string, c *Connection, queue string) (bool, error) {
	other, err := d.DialAny(ctx, all, 0, vhost, "Warren")
	if err != nil {
		return false, err
	}
	defer other.Close()
	if other.VHost != c.VHost {
		return false, nil
	}
	_, err = other.Inspect(queue)
	switch {
	case amqpclient.IsNotFound(err):
		return false, nil
	case err != nil:
		return false, err
	case reflect.DeepEqual(other.URI, c.URI):
		return true, nil
	}
	same, err := c.sharesVHostWith(other, queue)
	// the probe was refused by a permission or a limit
	if amqpclient.HasReplyCode(err, door.AccessRefused) || amqpclient.HasReplyCode(err, door.PreconditionFailed) {
		return c.guessSameQueue(other, queue)
	}
	return same, err
}

// sharesVHostWith reports whether two connections lead to the same virtual host of the same cluster. It declares an exclusive
// queue through c, and looks whether other is locked out of it. The probe's name begins with that of queue, so that the
// users' permissions cover it.
func (c *Connection) sharesVHostWith(other *Connection, queue string) (bool, error) {
	name := ShortenName(fmt.Sprintf("%s (probe %s)", queue, rand.Text()))
	probe := door.QueueDeclare{Name: name, Exclusive: true, Arguments: door.Table{state.ArgQueueType: "classic"}}
	if _, err := c.Declare(probe); err != nil {
		return false, fmt.Errorf("declare queue '%s': %w", name, err)
	}
	defer func() { // if this fails, the queue ends with the connection
		_ = c.Do(func(ch *amqpclient.Channel) error { return ch.QueueDelete(door.QueueDelete{Name: name}) })
	}()
	_, err := other.Declare(probe)
	if amqpclient.HasReplyCode(err, door.ResourceLocked) {
		return true, nil
	}
	if err == nil {
		_, err = c.Declare(probe) // a connection that has lost its queue meanwhile proves nothing
	}
	if err != nil {
		return false, fmt.Errorf("declare queue '%s': %w", name, err)
	}
	return false, nil
}

// guessSameQueue guesses whether two connections lead to the same queue, where sharesVHostWith is not permitted. They do if their
// clusters have the same name, or if the figures that other sees lie between two readings through c.
func (c *Connection) guessSameQueue(other *Connection, queue string) (_ bool, err error) {
	if other.Cluster() == c.Cluster() {
		return true, nil
	}
	var seen [3]door.QueueInfo
	for i, through := range []*Connection{c, other, c} {
		if seen[i], err = through.Inspect(queue); err != nil {
			return false, err
		}
	}
	before, there, after := seen[0], seen[1], seen[2]
	sameConsumers := between(there.Consumers, before.Consumers, after.Consumers)
	sameLength := between(there.Messages, before.Messages, after.Messages)
	consumed := before.Consumers+after.Consumers > 0 // with consumers, the length rises and falls between readings
	return sameConsumers && (consumed || sameLength), nil
}

func between(n, a, b uint32) bool { return min(a, b) <= n && n <= max(a, b) }
