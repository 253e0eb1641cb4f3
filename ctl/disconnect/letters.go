package disconnect

import (
	"cmp"
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// content is what a dead letter queue would hold.
type content struct{ messages, bytes uint64 }

func (c content) fits(rules admin.BackupQueue) bool {
	within := func(amount uint64, limit *int64) bool { return limit == nil || int64(amount) <= *limit }
	return within(c.messages, cmp.Or(rules.MaxLength, rules.FullLength)) && within(c.bytes, cmp.Or(rules.MaxBytes, rules.FullBytes))
}

// spareDeadLetters clears the ReturnLoss of the queues whose dead letters find room, together with those of the others.
// filled are all queues with messages.
func (p Plan) spareDeadLetters(ctx context.Context, n admin.Node, queues, filled []*info.Queue) error {
	targets := p.contentOfTargets(queues, filled)
	if len(targets) == 0 {
		return nil
	}
	full := map[admin.QueueName]bool{}
	err := admin.BackupQueues.Each(ctx, n, admin.None{}, func(rules admin.BackupQueue) error {
		name := admin.QueueName{VHost: rules.VHost, Name: rules.Name}
		full[name] = !p.Sheltered && rules.Type != "stream" && !targets[name].fits(rules)
		return nil
	})
	if err != nil {
		return err
	}
	for _, q := range queues {
		isFull := func(target string) bool { return full[admin.QueueName{VHost: q.VHost, Name: target}] }
		if bounded := q.ReturnLoss.Bounded; len(bounded) > 0 && !slices.ContainsFunc(bounded, isFull) {
			q.ReturnLoss = &info.ReturnLoss{}
		}
	}
	return nil
}

func (p Plan) contentOfTargets(queues, filled []*info.Queue) map[admin.QueueName]content {
	targets := map[admin.QueueName]content{}
	for _, q := range queues {
		letters := min(p.expired(q)+q.ReturnLoss.Overflow, q.MessagesUnacknowledged)
		if letters == 0 {
			continue
		}
		for _, target := range q.ReturnLoss.Bounded {
			name := admin.QueueName{VHost: q.VHost, Name: target}
			sum := targets[name]
			targets[name] = content{sum.messages + letters, sum.bytes + q.MessageBytesUnacknowledged}
		}
	}
	for _, q := range filled {
		name := admin.QueueName{VHost: q.VHost, Name: q.Name}
		if sum, isTarget := targets[name]; isTarget {
			targets[name] = content{sum.messages + q.Messages, sum.bytes + q.MessageBytes}
		}
	}
	return targets
}
