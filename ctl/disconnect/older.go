package disconnect

import (
	"context"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/dataplane/queue"
	"warren/dataplane/selection"
)

// estimateOlder gives a queue its ReturnLoss. Masters before 0.6.0 tell none, so theirs follows from their rules and figures.
func (p Plan) estimateOlder(ctx context.Context, n admin.Node, q *info.Queue, all *Losses) error {
	q.ReturnLoss = &info.ReturnLoss{}
	if q.MessagesUnacknowledged == 0 {
		return nil
	}
	set := settingsOf(q)
	if set.DeadLetter {
		return nil
	}
	over := func(amount uint64, limit queue.Limit) int64 {
		if !limit.Set || set.Overflow != queue.DropHead {
			return 0
		}
		return int64(amount) - limit.Value
	}
	q.ReturnLoss.SetOverflow(q.MessagesUnacknowledged, over(q.Messages, set.MaxLength), over(q.MessageBytes, set.MaxBytes))
	if set.TTL.Set && q.Work != nil {
		for _, h := range q.Work.Quiet {
			if q.Work.Now.Sub(h.Since) >= max(set.TTL.Value, info.PromptMillis) {
				q.ReturnLoss.AddExpired(h.Channel.Node, uint64(h.Messages))
			}
		}
	}
	if q.Type != "quorum" || !set.DeliveryLimit.Set || set.Retry.Max > 0 || p.Pause > 0 { // a seal costs no attempt
		return nil
	}
	if err := countLastAttempts(ctx, n, q, set.DeliveryLimit.Value, &all.LastAttempt); !admin.Unsupported(err) {
		return err
	}
	return nil
}

// countLastAttempts looks at the head of a quorum queue, where its held messages are.
func countLastAttempts(ctx context.Context, n admin.Node, q *info.Queue, limit int64, loss *Loss) error {
	search := selection.Search{VHost: q.VHost, Queue: q.Name, Detail: selection.Contents, Truncate: 1}
	search.Select.Limit = 2 * int(q.MessagesUnacknowledged)
	var last uint64
	err := admin.EachStep(ctx, n, search, func(found *selection.Found) error {
		for _, hit := range found.Hits {
			if hit.State == selection.Held && int64(hit.Content.Returns) >= limit {
				last++
			}
		}
		return nil
	})
	loss.add(q, last)
	return err
}
