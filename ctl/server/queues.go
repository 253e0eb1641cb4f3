package server

import (
	"context"
	"errors"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// queueAdmin lists, inspects, purges and deletes queues.
type queueAdmin struct{ *adapter }

func (a queueAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.ListQueues, a.listQueues),
		admin.HandleRows(admin.DescribeQueues, a.describeQueues),
		admin.HandleList(admin.Peek, a.peek),
		admin.HandleChangingQuery(admin.DeleteQueue, a.deleteQueue),
		admin.HandleChangingQuery(admin.PurgeQueue, a.purgeQueue),
		admin.HandleList(admin.ListQueueNames, a.listQueueNames),
	}
}

// removalActor returns who has sent a request that removes messages: a user of the HTTP API, or a tool.
func removalActor(ctx context.Context) removals.Actor {
	if p := rights.FromContext(ctx); p != nil {
		return removals.User(p.User())
	}
	return removals.Tool(admin.Actor(ctx))
}

// deleteQueue deletes a queue, and returns how many messages it had. While an adoption moves the virtual host, the old cluster may have
// messages and consumers of the queue that this node cannot see. deleteQueue then refuses a conditional deletion (IfEmpty, IfUnused), and
// the deletion of a running queue whose messages are being transferred.
func (a queueAdmin) deleteQueue(ctx context.Context, d admin.QueueDeletion) (uint64, error) {
	if err := a.n.CatchUp(ctx); err != nil {
		return 0, refusal(err)
	}
	q, err := a.queue(d.VHost, d.Name)
	if err != nil {
		return 0, err
	}
	sessions, err := a.n.Sessions()
	if err != nil {
		return 0, refusal(err)
	}
	// split means that the adoption transfers the queue's messages before the clients are switched, so both clusters may hold some.
	var moving, split bool
	a.n.View(func(s *state.State) {
		_, moving = protected.MessageLocation(s, d.VHost)
		split = isCopiedBeforeSwitch(s, q)
	})
	if moving && (d.IfEmpty || d.IfUnused || split && q.Status != state.QueueDown) {
		return 0, admin.Errorf(admin.CodeRefused, "vhost '%s' is moving, so the queue may have messages and consumers in the old cluster: "+
			"delete it when the move has ended", d.VHost)
	}
	n, counted := uint64(0), false
	err = a.carryOut(ctx, &state.DeleteQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Permanent: d.ForGood}, func() (err error) {
		n, counted, err = sessions.DeleteQueue(ctx, q, session.Deletion{By: removalActor(ctx), IfUnused: d.IfUnused, IfEmpty: d.IfEmpty, Permanent: d.ForGood})
		return err
	})
	switch {
	case err == nil && !counted && d.TellUncounted:
		return admin.UnknownCount, nil
	case errors.Is(err, protocol.ErrInUse):
		return 0, admin.Errorf(admin.CodeInUse, "%v", err)
	case errors.Is(err, protocol.ErrNotEmpty):
		return 0, admin.Errorf(admin.CodeNotEmpty, "%v", err)
	}
	return n, refusal(err)
}

// purgeQueue purges a queue, and returns the number of messages. It also returns an error if an adoption has left messages in the old
// cluster.
func (a queueAdmin) purgeQueue(ctx context.Context, t admin.ObjectName) (uint64, error) {
	q, err := a.queue(t.VHost, t.Name)
	if err != nil {
		return 0, err
	}
	sessions, err := a.n.Sessions()
	if err != nil {
		return 0, refusal(err)
	}
	n, err := sessions.PurgeQueue(ctx, q, removalActor(ctx))
	away := false
	a.n.View(func(s *state.State) { away, _ = protected.MessageLocation(s, t.VHost) })
	if err == nil && away {
		return n, admin.Errorf(admin.CodeRefused, "purged %d messages in Warren, but the messages of vhost '%s' are in the old cluster, "+
			"or are moving (warren adopt status): purge the queue there, too", n, t.VHost)
	}
	return n, refusal(err)
}

// listQueues describes the queues that the query selects. It asks their masters only if the query wants figures.
func (a queueAdmin) listQueues(ctx context.Context, query admin.QueueQuery, row func(info.Queue) error) error {
	var queues []*state.Queue
	a.n.View(func(s *state.State) {
		queues = s.NamedQueues(query.VHost, query.Name)
		for _, vhost := range query.MoreVHosts {
			queues = append(queues, s.NamedQueues(vhost, query.Name)...)
		}
	})
	var known admin.ClusterVisibility
	if query.Online || query.Offline {
		known = a.prober.Visibility()
	}
	queues = slices.DeleteFunc(queues, func(q *state.Queue) bool {
		down := q.Status == state.QueueDown || knownStatus(q, known) == admin.StateUnknown
		return (query.Online && down) || (query.Offline && !down) || (query.Local && q.Master != a.cfg.Node)
	})
	if !query.Figures {
		d := a.describer(ctx, queues)
		for _, q := range queues {
			if err := row(d.queueInfo(q, info.Figures{})); err != nil {
				return err
			}
		}
		return nil
	}
	return a.describeWithFigures(ctx, queues, row)
}

func (a queueAdmin) listQueueNames(_ context.Context, vhosts []string) (names []admin.QueueName, _ error) {
	a.n.View(func(s *state.State) {
		for _, vhost := range vhosts {
			for _, q := range s.VhostQueues(vhost) {
				names = append(names, admin.QueueName{VHost: q.Vhost, Name: q.Name})
			}
		}
	})
	return names, nil
}

func (a queueAdmin) describeQueues(ctx context.Context, names []admin.QueueName, row func(info.Queue) error) error {
	return a.describeWithFigures(ctx, a.queuesNamed(names), row)
}

// queuesNamed returns those of the named queues that exist.
func (a *adapter) queuesNamed(names []admin.QueueName) (queues []*state.Queue) {
	a.n.View(func(s *state.State) {
		for _, name := range names {
			if q, ok := s.Queue(name.VHost, name.Name); ok {
				queues = append(queues, q)
			}
		}
	})
	return queues
}

// describeWithFigures passes the description of each queue to row, with the statistics from its master.
func (a queueAdmin) describeWithFigures(ctx context.Context, queues []*state.Queue, row func(info.Queue) error) error {
	var nodes []*state.Node
	a.n.View(func(s *state.State) { nodes = s.Nodes() })
	d := a.describer(ctx, queues)
	complete, err := a.n.Masters.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		// A queue that existed before its cluster was recovered from one node may lack an unknown number of messages.
		f.LostMore = f.LostMore || q.Recovered
		about := d.queueInfo(q, f)
		about.CopiesWanted = q.CopiesWanted(nodes)
		return row(about)
	})
	if err == nil && !complete {
		err = admin.Errorf(admin.CodeTimeout, "some queues did not answer")
	}
	return err
}
