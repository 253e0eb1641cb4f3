package server

import (
	"cmp"
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/clients"
)

// clientAdmin lists and closes the connections of clients.
type clientAdmin struct{ *adapter }

func (a clientAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleRows(admin.ListConnections, a.listConnections),
		admin.HandleRows(admin.ListChannels, a.listChannels),
		admin.HandleRows(admin.ListConsumers, a.listConsumers),
		admin.HandleChangingQuery(admin.CloseConnections, a.closeConnections),
		admin.HandleRows(admin.ClientsOfNode, a.clientsOfNode),
	}
}

// errorIfSilent returns err, or else a timeout error if some nodes did not answer, so that the caller learns that a listing is incomplete.
func errorIfSilent(nodes int, err error) error {
	if err == nil && nodes > 0 {
		return admin.Errorf(admin.CodeTimeout, "some nodes did not list their clients")
	}
	return err
}

func (a clientAdmin) listConnections(ctx context.Context, _ admin.None, row func(info.Connection) error) error {
	return errorIfSilent(a.n.Clients.List(ctx, clients.Connections, "", func(c clients.Client) error { return row(c.Connection) }))
}

// clientsOfNode lists this node's own connections, each in one row with its channels.
func (a clientAdmin) clientsOfNode(_ context.Context, _ admin.None, row func(admin.NodeClients) error) (err error) {
	s := a.n.Clients.Server()
	if s == nil {
		return nil
	}
	s.Summaries(func(c clients.Client) {
		for i := range c.Channels {
			c.Channels[i].Connection = c.Connection
		}
		if err == nil {
			err = row(admin.NodeClients{Connections: []info.Connection{c.Connection}, Channels: c.Channels})
		}
	})
	return err
}

func (a clientAdmin) listChannels(ctx context.Context, _ admin.None, row func(info.Channel) error) error {
	return errorIfSilent(a.n.Clients.List(ctx, clients.Channels, "", func(c clients.Client) error {
		for _, ch := range c.Channels {
			ch.Connection = c.Connection
			if err := row(ch); err != nil {
				return err
			}
		}
		return nil
	}))
}

// listConsumers lists the consumers in a virtual host, or of one queue if t names one, with what the queues' masters report about each.
func (a clientAdmin) listConsumers(ctx context.Context, t admin.ObjectName, row func(info.Consumer) error) error {
	activity, complete := a.n.Masters.Activities(ctx, t.VHost, t.Name)
	held := a.n.Masters.UnackedStats(ctx, t.VHost, t.Name)
	silent, err := a.n.Clients.List(ctx, clients.Consumers, t.VHost, func(c clients.Client) error {
		for _, k := range c.Consumers {
			if t.Name != "" && k.Queue != t.Name {
				continue
			}
			k.Activity, k.Held = activity(k), held(k)
			k.User, k.Client = c.Connection.User, cmp.Or(k.Client, c.Connection.Name())
			if err := row(k); err != nil {
				return err
			}
		}
		return nil
	})
	if !complete { // a master that does not answer also makes the listing incomplete
		silent++
	}
	return errorIfSilent(silent, err)
}

// closeConnections closes the selected connections, and returns their number. It fails if a node that may have some of them does not
// answer.
func (a clientAdmin) closeConnections(ctx context.Context, q admin.CloseQuery) (uint64, error) {
	query := clients.Selection{
		User: q.User, Vhost: q.VHost, ByVhost: q.ByHost, Limit: q.Limit, Delay: q.Delay, Reason: q.Reason,
		Incarnation: q.PID.Creation, Number: q.PID.ID,
	}
	var nodes []string
	switch {
	case q.PID.Node != "":
		nodes = []string{q.PID.Node}
	case q.Here:
		nodes = []string{a.cfg.Node}
	}
	closed, silent := a.n.Clients.Close(ctx, query, nodes...)
	if silent > 0 && q.PID.Node == "" {
		return closed, admin.Errorf(admin.CodeUnavailable, "%d connections were closed, but %d nodes did not answer, and theirs may "+
			"still be open; try again", closed, silent)
	}
	if silent > 0 && slices.Contains(a.n.Clients.Nodes(), q.PID.Node) { // a node that is down has no connections
		return closed, admin.Errorf(admin.CodeUnavailable, "node %s did not answer, so the connection may still be open; ask that node",
			q.PID.Node)
	}
	if slices.Contains(nodes, a.cfg.Node) { // only this node's connections were selected
		return closed, nil
	}
	// A node that is cut off from the cluster may still have matching connections until it pauses, which closes them.
	if err := a.n.AwaitPauses(ctx); err != nil {
		return closed, admin.Errorf(admin.CodeUnavailable, "%d connections were closed, but %v; try again", closed, err)
	}
	return closed, nil
}
