package disconnect

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/info"
)

func nameOf(q *info.Queue) admin.QueueName { return admin.QueueName{VHost: q.VHost, Name: q.Name} }

// judgePause counts what expires during the pause, and reaches no durable queue. Without consumers, it would expire anyway.
func (p Plan) judgePause(ctx context.Context, n admin.Node, filled []*info.Queue, all *Losses) error {
	if p.Pause == 0 || len(filled) == 0 {
		return nil
	}
	byName, durable := map[admin.QueueName]*info.Queue{}, map[admin.QueueName]bool{}
	for _, q := range filled {
		byName[nameOf(q)] = q
	}
	var senders []*info.Queue
	err := admin.BackupQueues.Each(ctx, n, admin.None{}, func(rules admin.BackupQueue) error {
		name := admin.QueueName{VHost: rules.VHost, Name: rules.Name}
		durable[name] = true
		switch q := byName[name]; {
		case q == nil || rules.TTL == nil:
		case rules.Moves && *rules.TTL <= q.OldestAge*1000+p.Pause.Milliseconds():
			senders = append(senders, q)
		case q.Consumers > 0 && !q.Paused && *rules.TTL <= p.Pause.Milliseconds():
			all.Pause.add(q, q.Messages-min(q.Messages, p.expired(q)))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return judgeSenders(ctx, n, senders, durable, &all.Stranded)
}

// judgeSenders counts the messages of those whose dead letters can reach a queue that stays behind. It halves them until it knows which.
func judgeSenders(ctx context.Context, n admin.Node, senders []*info.Queue, durable map[admin.QueueName]bool, loss *Loss) error {
	if len(senders) == 0 {
		return nil
	}
	targets, err := transientTargets(ctx, n, senders, durable)
	if err != nil || !slices.ContainsFunc(targets, func(q info.Queue) bool { return !q.Durable && !q.Exclusive && !q.AutoDelete }) {
		return err
	}
	if len(senders) == 1 {
		loss.add(senders[0], senders[0].Messages)
		return nil
	}
	if err := judgeSenders(ctx, n, senders[:len(senders)/2], durable, loss); err != nil {
		return err
	}
	return judgeSenders(ctx, n, senders[len(senders)/2:], durable, loss)
}

func transientTargets(ctx context.Context, n admin.Node, senders []*info.Queue, durable map[admin.QueueName]bool) ([]info.Queue, error) {
	nothing, err := catalog.Pack(nil)
	if err != nil {
		return nil, err
	}
	request := admin.BackupDefinitions{Packed: nothing, DryRun: true}
	for _, q := range senders {
		request.Senders = append(request.Senders, nameOf(q))
	}
	reached, err := admin.BackupDefine.Ask(ctx, n, request)
	var names []admin.QueueName
	for _, to := range reached.Targets {
		if name := (admin.QueueName{VHost: to.VHost, Name: to.Name}); !durable[name] {
			names = append(names, name)
		}
	}
	if err != nil || len(names) == 0 {
		return nil, err
	}
	return admin.DescribeQueues.All(ctx, n, names)
}
