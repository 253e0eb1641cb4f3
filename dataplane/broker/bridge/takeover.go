package bridge

import (
	"context"
	"fmt"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// The queue that a job (a shovel or federation link) declares at its source is named after the job's cluster, with a tag that tells
// clusters of the same name apart (state.TaggedSite). The job may also find a "plain" queue there, named without the tag. That queue may be
// left by a cluster that this one replaces, and its messages are then this job's. But it may also belong to a running cluster of the same
// name, which has no consumer whenever it reconnects. So a job decides only once whether to take the plain queue over, before it declares
// its own. An empty queue at the source, the marker, records the decision until the plain queue has been emptied and deleted.

func markerOf(own string) string { return ShortenName(own + " (takeover)") }

// ClaimPlainQueue reports whether a job has to empty and delete the queue plain. own are the names that the job's own queue may have,
// the usual one first. The caller has not declared that queue yet on this connection, and calls EndTakeover when plain is deleted.
func (c *Connection) ClaimPlainQueue(ctx context.Context, plain string, own ...string) (bool, error) {
	marker := markerOf(own[0])
	marked, err := c.ExistingQueues(marker)
	if err != nil {
		return false, err
	}
	found, err := c.ExistingQueues(plain)
	switch {
	case err != nil:
		return false, err
	case found == nil && marked != nil: // the takeover is complete, and only its marker is left
		c.EndTakeover(own[0])
		return false, nil
	case found == nil:
		return false, nil
	case marked != nil: // an earlier attempt has decided to take the queue over
		return c.AwaitUnused(ctx, plain) == nil, nil
	}
	// If the job's own queue exists without a marker, the decision has been made already. A plain queue that keeps a consumer is somebody
	// else's.
	if declared, err := c.ExistingQueues(own...); err != nil || declared != nil {
		return false, err
	}
	if c.AwaitUnused(ctx, plain) != nil {
		return false, ctx.Err()
	}
	args := door.Table{state.ArgQueueType: "classic", "x-expires": QueueExpiry.Milliseconds()}
	_, err = c.Declare(door.QueueDeclare{Name: marker, Durable: true, Arguments: args})
	if err != nil && !amqpclient.HasReplyCode(err, door.AccessRefused) && !amqpclient.HasReplyCode(err, door.PreconditionFailed) {
		return false, fmt.Errorf("declare queue '%s': %w", marker, err)
	}
	return true, nil // if a permission or a limit has refused the marker, only this attempt knows of the decision
}

// EndTakeover deletes the marker of the job whose own queue has this name. If that fails, the next ClaimPlainQueue repeats it.
func (c *Connection) EndTakeover(own string) { _ = c.DeleteQueue(markerOf(own)) }
