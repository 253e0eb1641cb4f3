package probe

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"warren/ctl/admin"
	"warren/ctl/health"
	"warren/dataplane/door"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// olderHandlers answer a node of release 0.3, which asks for each section by itself.
func (p *Prober) olderHandlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.TryLinks, p.tryLinks),
		admin.HandleList(admin.Protocols, p.protocols),
		admin.HandleList(admin.TLSFaults, p.tlsFaults),
		admin.HandleQuery(admin.DiskFault, func(ctx context.Context, none admin.None) (admin.Fault, error) {
			text, err := p.diskFault(ctx, none)
			return admin.Fault{Text: text}, err
		}),
	}
}

// askAnyRelease asks a peer for its report, or builds that from the answers of an older one.
func (p *Prober) askAnyRelease(
	ctx context.Context, name string, sections []admin.ReportSection,
) (r admin.NodeReport, err error) {
	o := olderNode{Node: p.peer(name), record: &state.Node{Name: name}}
	p.n.View(func(s *state.State) {
		if n, ok := s.Node(name); ok {
			o.record = n
		}
	})
	if slices.Contains(o.record.Versions.Features, state.FeatureRelease4) {
		if r, err = admin.Report.Ask(ctx, o, admin.ReportQuery{Sections: sections}); !admin.Unsupported(err) {
			return r, err
		}
	}
	o.dial = p.n.Dialer().Network.Dial
	r.Sections = o.probes(&r).run(ctx, &p.stalled, name, p.timeouts(sections))
	return r, nil
}

// olderNode builds the report of a member that knows only single requests, or before release 0.3 only some of them.
type olderNode struct {
	admin.Node
	record *state.Node
	dial   func(ctx context.Context, address string, timeout time.Duration) (net.Conn, error)
}

func (o olderNode) probes(r *admin.NodeReport) probes {
	return probes{
		admin.ReportStatus:       into(&r.Status, at(o, admin.Status.Ask)),
		admin.ReportKnowledge:    into(&r.Knowledge, at(o, admin.Freshness.Ask)),
		admin.ReportListeners:    into(&r.Listeners, o.listeners),
		admin.ReportRefusals:     into(&r.Refusals, o.refusals),
		admin.ReportProtocols:    into(&r.Protocols, o.protocols),
		admin.ReportPorts:        into(&r.Prospects, o.ports),
		admin.ReportLogins:       into(&r.LoginFaults, at(o, admin.LoginFaults.All)),
		admin.ReportDisk:         into(&r.DiskFault, o.diskFault),
		admin.ReportNewLinks:     into(&r.LinkFaults, at(o, admin.TryLinks.All)),
		admin.ReportRestart:      into(&r.RestartFaults, at(o, admin.TLSFaults.All)),
		admin.ReportTLS:          into(&r.TLSFaults, at(o, admin.TLSFaults.All)),
		admin.ReportCertificates: into(&r.Certificates, o.certificates),
		admin.ReportRevocation:   into(&r.Lists, at(o, admin.RevocationLists.All)),
		admin.ReportShovels:      into(&r.Shovels, at(o, admin.ShovelsOfNode.All)),
		admin.ReportFederation:   into(&r.Links, at(o, admin.LinksOfNode.All)),
	}
}

func at[T any](
	node admin.Node, ask func(context.Context, admin.Node, admin.None) (T, error),
) func(context.Context, admin.None) (T, error) {
	return func(ctx context.Context, none admin.None) (T, error) { return ask(ctx, node, none) }
}

func (o olderNode) diskFault(ctx context.Context, none admin.None) (string, error) {
	fault, err := admin.DiskFault.Ask(ctx, o, none)
	return fault.Text, err
}

func (o olderNode) certificates(ctx context.Context, none admin.None) ([]admin.Certificate, error) {
	if all, err := admin.Certificates.All(ctx, o, none); !admin.Unsupported(err) {
		return all, err
	}
	process, err := admin.Process.Ask(ctx, o, none)
	return process.Certificates, err
}

// ports are those in the metadata if the node does not say.
func (o olderNode) ports(ctx context.Context, none admin.None) (all []admin.Prospect, err error) {
	if all, err = admin.Prospects.All(ctx, o, none); !admin.Unsupported(err) || !o.record.Status.Up() {
		return all, err
	}
	for _, l := range RecordedListeners(o.record) {
		if forClients(l) {
			all = append(all, admin.Prospect{Protocol: l.Protocol, Port: l.Port, AMQP: true})
		}
	}
	return all, nil
}

func (o olderNode) protocols(ctx context.Context, none admin.None) (all []string, err error) {
	if all, err = admin.Protocols.All(ctx, o, none); !admin.Unsupported(err) {
		return all, err
	}
	ports, err := o.ports(ctx, none)
	for _, port := range ports {
		all = append(all, port.Protocol)
	}
	return all, err
}

// listeners leaves out the suspended ones, which a release before 0.3 lists.
func (o olderNode) listeners(ctx context.Context, none admin.None) ([]info.Listener, error) {
	s, err := admin.Status.Ask(ctx, o, none)
	if slices.Contains(o.record.Versions.Features, state.FeatureRelease3) {
		return s.Listeners, err
	}
	if all := o.tryListeners(ctx, s); len(all) > 0 && all[0].Kind == admin.RefusalClosed {
		s.Listeners = slices.DeleteFunc(s.Listeners, forClients)
	}
	return s.Listeners, err
}

// refusals tries the ports of a node that does not say whether they are suspended.
func (o olderNode) refusals(ctx context.Context, _ admin.None) ([]admin.Refusal, error) {
	all, err := admin.Refusals.All(ctx, o, admin.None{})
	if admin.CodeOf(err) != admin.CodeUnsupported {
		return all, err
	}
	s, err := admin.Status.Ask(ctx, o, admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported { // it answers no member at all, so the metadata name its ports
		s, err = admin.NodeStatus{Running: true, Listeners: RecordedListeners(o.record)}, nil
	}
	all = health.RefusalsOfState(s)
	if err != nil || len(all) > 0 {
		return all, err
	}
	if s.SocketsLimit > 0 && s.FilesUsed > s.SocketsLimit {
		return []admin.Refusal{shortages[door.ShortOfDescriptors]}, nil
	}
	return o.tryListeners(ctx, s), nil
}

var untried = admin.Refusal{
	Kind: admin.RefusalUnknown, Text: "it runs an older version, and its client ports cannot be tried from here",
}

func forClients(l info.Listener) bool { return strings.HasPrefix(l.Protocol, "amqp") }

// tryListeners connects to the client ports in the status of another node until one takes the connection.
func (o olderNode) tryListeners(ctx context.Context, s admin.NodeStatus) []admin.Refusal {
	host, _, _ := net.SplitHostPort(o.record.Addresses.Internode)
	refusal := health.NoListener
	for _, l := range s.Listeners {
		if !forClients(l) {
			continue
		}
		refusal = untried
		if !reachableFrom(l, host) {
			continue
		}
		at := strings.Trim(l.Interface, "[]")
		if net.ParseIP(at).IsUnspecified() {
			at = host
		}
		switch taken, known := o.tryPort(ctx, net.JoinHostPort(at, strconv.Itoa(int(l.Port)))); {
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
	// portTimeout is how long a port may take to accept, and closeTimeout to close a connection for which it has no
	// place.
	portTimeout  = 500 * time.Millisecond
	closeTimeout = 30 * time.Millisecond
)

// tryPort says nothing to the port, so that the other node logs nothing.
func (o olderNode) tryPort(ctx context.Context, address string) (taken, known bool) {
	conn, err := o.dial(ctx, address, portTimeout)
	if err != nil {
		return false, errors.Is(err, syscall.ECONNREFUSED)
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(closeTimeout)); err != nil {
		return false, false
	}
	_, err = conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded), true
}
