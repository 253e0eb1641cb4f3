package disconnect

import (
	"context"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// estimateOlder gives each queue a ReturnLoss. Masters before 0.6.0 tell none, so theirs follows from their rules and figures.
func estimateOlder(ctx context.Context, n admin.Node, queues []*info.Queue) error {
	untold := map[admin.QueueName]*info.Queue{}
	for _, q := range queues {
		if q.ReturnLoss != nil {
			continue
		}
		q.ReturnLoss = &info.ReturnLoss{}
		if q.MessagesUnacknowledged > 0 {
			untold[admin.QueueName{VHost: q.VHost, Name: q.Name}] = q
		}
	}
	if len(untold) == 0 {
		return nil
	}
	err := admin.BackupQueues.Each(ctx, n, admin.None{}, func(rules admin.BackupQueue) error {
		if q := untold[admin.QueueName{VHost: rules.VHost, Name: rules.Name}]; q != nil && !rules.Moves && rules.Type != "stream" {
			estimate(q, rules)
		}
		return nil
	})
	if admin.Unsupported(err) {
		return nil
	}
	return err
}

func estimate(q *info.Queue, rules admin.BackupQueue) {
	over := func(amount uint64, limit *int64) int64 {
		if limit == nil {
			return 0
		}
		return int64(amount) - *limit
	}
	q.ReturnLoss.SetOverflow(q.MessagesUnacknowledged, over(q.Messages, rules.MaxLength), over(q.MessageBytes, rules.MaxBytes))
	if rules.TTL == nil || q.Work == nil {
		return
	}
	for _, h := range q.Work.Quiet {
		if q.Work.Now.Sub(h.Since) >= max(*rules.TTL, info.PromptMillis) {
			q.ReturnLoss.AddExpired(h.Channel.Node, uint64(h.Messages))
		}
	}
}
