package standby

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// checkTransient refuses a planned switch if queues that are not durable hold messages, because the standby's backups do not include such
// queues. Queues that end with their clients' connections are left to checkUnacked.
func (p *promotion) checkTransient(ctx context.Context) error {
	if p.o.DiscardTransient || p.o.Force {
		return nil
	}
	objects, err := p.primary.Objects(ctx)
	var names []admin.QueueName
	for _, o := range objects {
		if catalog.IsTransientQueue(o) && !state.IsHoldingQueue(o.Name) {
			names = append(names, admin.QueueName{VHost: o.VHost, Name: o.Name})
		}
	}
	if err != nil || len(names) == 0 {
		return err
	}
	var queues []info.Queue
	err = p.primary.Ask(ctx, func(ctx context.Context, n admin.Node) (err error) {
		queues, err = admin.DescribeQueues.All(ctx, n, names)
		return err
	})
	if err != nil {
		return fmt.Errorf("count the messages of the queues that are not durable: %w", err)
	}
	var losses []string
	for _, q := range queues {
		switch name := (archive.Name{VHost: q.VHost, Name: q.Name}); {
		case q.AutoDelete:
		case !q.Known:
			losses = append(losses, fmt.Sprintf("%s is not durable, and does not say how many messages would stay behind", name))
		case q.Messages > 0:
			losses = append(losses, fmt.Sprintf("%s is not durable, so its %d messages would stay behind", name, q.Messages))
		}
	}
	return p.requireForce(losses, "Let their consumers finish, move them to a durable queue, or accept the loss with --discard-transient")
}
