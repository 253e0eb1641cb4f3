package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// listenersLimit is how long other nodes may take to name their listeners.
const listenersLimit = time.Second

// RabbitMQ's words for what listeners are for.
const (
	purposeAMQP  = "AMQP 0-9-1"
	purposeAMQPS = "AMQP 0-9-1 over TLS"
)

// listeners are this node's own that are open.
func (a *adapter) listeners() []info.Listener {
	in := a.cfg.Config.Internode.Listen
	out := []info.Listener{a.listener(in, "clustering", "inter-node and CLI tool communication")}
	if a.n.Serving() && !a.suspended() {
		for _, l := range a.cfg.Config.Listeners {
			out = append(out, a.listener(l, "amqp", purposeAMQP))
		}
		for _, l := range a.cfg.Config.SSLListeners {
			out = append(out, a.listener(l, "amqp/ssl", purposeAMQPS))
		}
	}
	for _, p := range a.ports() {
		if p.Err == nil {
			out = append(out, a.listener(p.Listener, p.Protocol(), p.Purpose()))
		}
	}
	return append(out, a.web.open()...)
}

// ports are those of other protocols than AMQP 0-9-1, while the node serves clients.
func (a *adapter) ports() []clients.Port {
	if s := a.n.Clients.Server(); s != nil && s.Serving() {
		return s.Ports()
	}
	return nil
}

// closedPorts says why clients cannot connect. A reason with a remedy of its own has that as a second sentence.
func (a *adapter) closedPorts() (reasons []string) {
	for _, u := range a.cfg.Config.Unserved {
		reasons = append(reasons, fmt.Sprintf("open the port for %s on %s: %s. %s", u.Purpose, u.Address(), u.Cause, u.Remedy))
	}
	for _, p := range a.ports() {
		if p.Err != nil {
			reasons = append(reasons, p.Err.Error())
		}
	}
	return reasons
}

// switchPlugins returns the plugins whose protocols the node serves afterwards.
func (a *adapter) switchPlugins(_ context.Context, q admin.PluginSwitch) ([]string, error) {
	err := a.n.SwitchPlugins(q.Enable, q.Disable)
	if err != nil && !errors.Is(err, broker.ErrNotUp) {
		return nil, admin.Errorf(admin.CodeRefused, "%v", err)
	}
	return a.n.Plugins(), refusal(err)
}

func (a *adapter) listener(l config.Listener, protocol, purpose string) info.Listener {
	host := l.Host
	if host == "" {
		host = "[::]"
	}
	return info.Listener{Node: a.cfg.Node, Interface: host, Port: l.Port, Protocol: protocol, Purpose: purpose}
}

// listListeners lists the listeners of all nodes that run. The metadata name neither those for HTTP nor which are closed, so each node is asked.
func (a *adapter) listListeners(ctx context.Context, _ admin.None) ([]info.Listener, error) {
	cluster, err := a.clusterStatus(ctx, admin.None{})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listenersLimit)
	defer cancel()
	asked := make([][]info.Listener, len(cluster.Nodes))
	var wg sync.WaitGroup
	for i, n := range cluster.Nodes {
		if n.Name == a.cfg.Node || !n.Running() || !a.n.Reachable(n.Name) {
			continue
		}
		wg.Go(func() {
			if s, err := admin.Status.Ask(ctx, a.peer(n.Name), admin.None{}); err == nil { // otherwise the metadata have to do
				asked[i] = a.openListeners(ctx, s)
			}
		})
	}
	wg.Wait()
	var out []info.Listener
	for i, n := range cluster.Nodes {
		if asked[i] != nil {
			out = append(out, asked[i]...)
			continue
		}
		for _, l := range cluster.Listeners {
			if l.Node == n.Name {
				out = append(out, l)
			}
		}
	}
	return out, nil
}

// remoteListeners are those of another node that the metadata name: all but those for HTTP.
func remoteListeners(n *state.Node) []info.Listener {
	var out []info.Listener
	for _, l := range []struct{ addr, protocol, purpose string }{
		{n.Addresses.Internode, "clustering", "inter-node and CLI tool communication"},
		{n.Addresses.AMQP, "amqp", purposeAMQP},
		{n.Addresses.AMQPS, "amqp/ssl", purposeAMQPS},
	} {
		host, port, err := net.SplitHostPort(l.addr)
		if err != nil {
			continue
		}
		if host == "" {
			host = "[::]"
		}
		number, _ := strconv.ParseUint(port, 10, 16)
		out = append(out, info.Listener{Node: n.Name, Interface: host, Port: uint16(number), Protocol: l.protocol, Purpose: l.purpose})
	}
	return out
}
