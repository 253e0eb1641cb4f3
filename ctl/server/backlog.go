package server

import (
	"context"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/cluster/proposer"
	"warren/metadata/state"
)

// This file gathers the facts from which package why explains a backlog (the messages that wait in a queue), for "rabbitmqctl why" and the
// doctor. It also has pause_queue. A consumer is stuck if it holds messages and does not finish them.

// namesTimeout limits the lookup of the connection names of stuck consumers. After it, consumers are named by their tags.
const namesTimeout = 3 * time.Second

// backlogs explains the backlog of each queue, and returns the results by queue ID. It lists clients only in the virtual hosts where an
// explanation has to name a consumer.
func (a *adapter) backlogs(ctx context.Context, queues []*state.Queue, figures map[uint64]info.Figures) map[uint64]*admin.BacklogDiagnosis {
	ctx, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	all, names := map[uint64]*admin.BacklogDiagnosis{}, map[string]map[info.PID]why.Client{}
	var cluster string
	a.n.View(func(s *state.State) { cluster = s.ClusterID() })
	for _, q := range queues {
		all[q.ID] = why.Backlog(why.QueueOf(q, figures[q.ID]), func(channel info.PID) why.Client {
			if names[q.Vhost] == nil && ctx.Err() == nil {
				names[q.Vhost] = a.consumingClients(ctx, q.Vhost)
			}
			return names[q.Vhost][channel]
		})
		// If one message keeps coming back from consumers, add its ID and the command that moves it to another queue.
		why.NamePoison(all[q.ID], q, figures[q.ID], cluster, a.cfg.Node)
	}
	return all
}

// consumingClients returns the connections that consume in a virtual host, by consuming channel.
func (a *adapter) consumingClients(ctx context.Context, vhost string) map[info.PID]why.Client {
	names := map[info.PID]why.Client{}
	_, _ = a.n.Clients.List(ctx, clients.Consumers, vhost, func(c clients.Client) error { // only the callback could fail, and it never does
		for _, k := range c.Consumers {
			names[k.Channel] = why.Client{Name: k.Client, Blocked: c.Connection.State == "blocked"}
		}
		return nil
	})
	return names
}

// pauseQueue stops a queue's deliveries. It returns once every node that may still serve clients knows of the pause.
func (a *adapter) pauseQueue(ctx context.Context, q admin.ObjectName) error {
	// A virtual host is away while an adoption has not yet moved it here from the old cluster.
	away := false
	a.n.View(func(s *state.State) { away, _ = protected.MessageLocation(s, q.VHost) })
	if away {
		return admin.Errorf(admin.CodeRefused, "vhost '%s' is served by the old cluster, which cannot pause a queue, or is moving; see warren adopt status", q.VHost)
	}
	r, err := a.n.Propose(ctx, &state.PauseQueue{Vhost: q.VHost, Queue: q.Name, On: true})
	if err == nil && a.n.Await(ctx, proposer.Serving, r.Index) != nil {
		return admin.Errorf(admin.CodeUnavailable, "the pause is recorded, but a node that does not answer may still deliver; try again")
	}
	return accessRefusal(err)
}
