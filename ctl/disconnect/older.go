package disconnect

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/dataplane/selection"
)

// estimateOlder gives each queue a ReturnLoss. Masters before 0.6.0 tell none, so theirs follows from their rules and figures.
func (p Plan) estimateOlder(ctx context.Context, n admin.Node, queues []*info.Queue, all *Losses) error {
	untold := map[admin.QueueName]*info.Queue{}
	for _, q := range queues {
		if q.ReturnLoss != nil {
			continue
		}
		q.ReturnLoss = &info.ReturnLoss{}
		if q.MessagesUnacknowledged > 0 {
			untold[nameOf(q)] = q
		}
	}
	if len(untold) == 0 {
		return nil
	}
	var counting []*info.Queue
	err := admin.BackupQueues.Each(ctx, n, admin.None{}, func(rules admin.BackupQueue) error {
		if q := untold[admin.QueueName{VHost: rules.VHost, Name: rules.Name}]; q != nil && !rules.Moves && rules.Type != "stream" {
			estimate(q, rules)
			if q.Type == "quorum" && rules.RetryMax == 0 && p.Pause == 0 { // a seal costs no attempt
				counting = append(counting, q)
			}
		}
		return nil
	})
	for i := 0; err == nil && i < len(counting); i++ {
		err = countLastAttempts(ctx, n, counting[i], &all.LastAttempt)
	}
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

// countLastAttempts looks at the head of a quorum queue, where its held messages are.
func countLastAttempts(ctx context.Context, n admin.Node, q *info.Queue, loss *Loss) error {
	var policy info.Arguments
	_ = q.EffectivePolicy.Read(&policy) // a queue without a policy has no definition
	var limits []int64
	for _, a := range slices.Concat(q.Arguments, policy) {
		if (a.Name == "x-delivery-limit" || a.Name == "delivery-limit") && a.Value.Int >= 0 {
			limits = append(limits, a.Value.Int)
		}
	}
	if len(limits) == 0 {
		return nil
	}
	search := selection.Search{VHost: q.VHost, Queue: q.Name, Detail: selection.Contents, Truncate: 1}
	search.Select.Limit = 2 * int(q.MessagesUnacknowledged)
	var last uint64
	err := admin.EachStep(ctx, n, search, func(found *selection.Found) error {
		for _, hit := range found.Hits {
			if hit.State == selection.Held && int64(hit.Content.Returns) >= slices.Min(limits) {
				last++
			}
		}
		return nil
	})
	loss.add(q, last)
	return err
}
