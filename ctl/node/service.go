package node

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"warren/ctl/admin"
	"warren/ctl/health"
	"warren/dataplane/door"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// Whether a client could connect to a node and be served there.

var shortages = map[door.Shortage]admin.Refusal{
	door.ShortOfDescriptors: {Kind: admin.RefusalDescriptors, Text: "it has used up the file descriptors for clients (ulimit -n)"},
	door.ShortOfHandshakes:  {Kind: admin.RefusalLogins, Text: "it has too many connections that are logging in"},
	door.ShortOfConnections: {Kind: admin.RefusalConnections, Text: "it has as many connections as connection_max allows"},
	door.ShortOfMemory:      {Kind: admin.RefusalMemory, Text: "it is near its limit of memory"},
}

var noListener = admin.Refusal{Kind: admin.RefusalNoListener, Text: "it has no listener for AMQP clients"}

func (a *adapter) refusals(ctx context.Context, _ admin.None) ([]admin.Refusal, error) {
	all := health.RefusalsOfState(a.serviceState())
	server := a.n.Clients.Server()
	if len(all) > 0 || server == nil {
		return all, nil
	}
	ofPorts := refusalsOfPorts(describeProspects(server.Prospects(time.Now())), a.servesAMQP())
	if slices.Contains(ofPorts, noListener) {
		return ofPorts, nil
	}
	if refusal, short := shortages[server.Shortage()]; short {
		all = append(all, refusal)
	}
	if err := a.n.Unwritable(); err != nil {
		all = append(all, admin.Refusal{Kind: admin.RefusalDisk, Text: "its disk takes no writes (" + withoutPaths(err) + ")"})
	}
	if server.ChannelsUsedUp() {
		all = append(all, admin.Refusal{Kind: admin.RefusalChannels, Text: "it has as many channels as channel_max_per_node allows"})
	}
	all = append(all, ofPorts...)
	if refusal, shut := a.loginRefusal(ctx); shut {
		all = append(all, refusal)
	}
	adoptions, err := a.adoptionsSeen(ctx, admin.None{})
	for _, seen := range adoptions {
		if seen.Refusing {
			all = append(all, admin.Refusal{
				Kind: admin.RefusalAdoption, VHost: seen.Adoption.VHost,
				Text: "it cannot reach the old cluster, to which it passes clients through (warren adopt status)",
			})
		}
	}
	return all, err
}

// limitedConnections is NodeStatus.LimitedConnections.
func (a *adapter) limitedConnections() map[string]int64 {
	var counts map[string]int64
	a.n.View(func(s *state.State) { counts = connectionLimits(s) })
	server := a.n.Clients.Server()
	if len(counts) == 0 || server == nil {
		return nil
	}
	for vhost := range counts {
		counts[vhost] = 0
	}
	for _, c := range server.Connections() {
		if _, limited := counts[c.VHost]; limited {
			counts[c.VHost]++
		}
	}
	return counts
}

// connectionLimits are the max-connections of the virtual hosts that have one.
func connectionLimits(s *state.State) map[string]int64 {
	limits := map[string]int64{}
	for _, v := range s.Vhosts() {
		if limit, limited := s.VhostLimits(v.Name).Get(state.LimitConnections); limited {
			limits[v.Name] = limit
		}
	}
	return limits
}

// refusalsOf asks any member. An older version does not say whether its listeners are suspended, so they are tried.
func (a *adapter) refusalsOf(ctx context.Context, name string) ([]admin.Refusal, error) {
	if name == a.cfg.Node {
		return a.refusals(ctx, admin.None{})
	}
	all, err := admin.Refusals.All(ctx, a.peer(name), admin.None{})
	if admin.CodeOf(err) != admin.CodeUnsupported {
		return all, err
	}
	s, err := admin.Status.Ask(ctx, a.peer(name), admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported { // it answers no member at all, so the metadata name its ports
		s, err = admin.NodeStatus{Name: name, Running: true}, nil
		a.n.View(func(st *state.State) {
			if n, ok := st.Node(name); ok {
				s.Listeners = remoteListeners(n)
			}
		})
	}
	if all = health.RefusalsOfState(s); err != nil || len(all) > 0 {
		return all, err
	}
	if s.SocketsLimit > 0 && s.FilesUsed > s.SocketsLimit {
		return []admin.Refusal{shortages[door.ShortOfDescriptors]}, nil
	}
	return a.tryListeners(ctx, s), nil
}

// shortOfDescriptors answers admin.ShortOfDescriptors. A node that is known to be silent is not asked: it shows in the
// asker's Knowledge.
func (a *adapter) shortOfDescriptors(ctx context.Context, of admin.Named) ([]admin.Shortage, error) {
	ctx, cancel := context.WithTimeout(ctx, a.n.HearingLimit())
	defer cancel()
	nodes := a.n.Masters.OutlookOf().Nodes
	short := make([]admin.Shortage, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if of.Name != "" && of.Name != n.Name || n.Name != a.cfg.Node && !a.n.Hears(n.Name) {
			continue
		}
		asking.Go(func() {
			all, err := admin.Refusals.All(ctx, a.member(n.Name), admin.None{})
			silent := err != nil && ctx.Err() != nil
			if silent || slices.Contains(all, shortages[door.ShortOfDescriptors]) {
				short[i] = admin.Shortage{Name: n.Name, Silent: silent}
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(short, func(n admin.Shortage) bool { return n.Name == "" }), nil
}

var untried = admin.Refusal{Kind: admin.RefusalUnknown, Text: "it runs an older version, and its client ports cannot be tried from here"}

func forClients(l info.Listener) bool { return strings.HasPrefix(l.Protocol, "amqp") }

// tryListeners connects to the client ports in the status of another node until one takes the connection.
func (a *adapter) tryListeners(ctx context.Context, s admin.NodeStatus) []admin.Refusal {
	var host string
	a.n.View(func(st *state.State) {
		if n, ok := st.Node(s.Name); ok {
			host, _, _ = net.SplitHostPort(n.Addresses.Internode)
		}
	})
	refusal := noListener
	for _, l := range s.Listeners {
		if !forClients(l) {
			continue
		}
		if refusal = untried; !reachableFrom(l, host) {
			continue
		}
		at := strings.Trim(l.Interface, "[]")
		if net.ParseIP(at).IsUnspecified() {
			at = host
		}
		switch taken, known := a.tryPort(ctx, net.JoinHostPort(at, strconv.Itoa(int(l.Port)))); {
		case taken:
			return nil
		case known:
			refusal = admin.Refusal{Kind: admin.RefusalClosed, Text: "its client port refuses connections"}
		}
	}
	return []admin.Refusal{refusal}
}

// reachableFrom is false for the loopback listener of another machine, whose address would lead to this one.
func reachableFrom(l info.Listener, host string) bool {
	local := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	return host != "" && (!local(strings.Trim(l.Interface, "[]")) || local(host))
}

const (
	// portTimeout is how long a port may take to accept, and portPatience to close a connection for which it has no place.
	portTimeout  = 500 * time.Millisecond
	portPatience = 30 * time.Millisecond
)

// tryPort says nothing to the port, so that the other node logs nothing.
func (a *adapter) tryPort(ctx context.Context, address string) (taken, known bool) {
	conn, err := a.n.Dialer().Network.Dial(ctx, address, portTimeout)
	if err != nil {
		return false, errors.Is(err, syscall.ECONNREFUSED)
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(portPatience)); err != nil {
		return false, false
	}
	_, err = conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded), true
}

// openListeners are those in the status of another node, without the suspended ones that an older version lists.
func (a *adapter) openListeners(ctx context.Context, s admin.NodeStatus) []info.Listener {
	older := false
	a.n.View(func(st *state.State) {
		n, ok := st.Node(s.Name)
		older = ok && !slices.Contains(n.Versions.Features, state.FeatureRelease3)
	})
	if older && slices.ContainsFunc(a.tryListeners(ctx, s), func(r admin.Refusal) bool { return r.Kind == admin.RefusalClosed }) {
		return slices.DeleteFunc(s.Listeners, forClients)
	}
	return s.Listeners
}
