package probe

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"warren/ctl/admin"
	"warren/ctl/server/internal/certificates"
	"warren/ctl/server/internal/httplisten"
	"warren/dataplane/base/info"
	"warren/dataplane/broker"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// RabbitMQ's words for what listeners are for.
const (
	purposeAMQP  = "AMQP 0-9-1 and AMQP 1.0"
	purposeAMQPS = "AMQP 0-9-1 and AMQP 1.0 over TLS"
)

// Listeners returns this node's open listeners.
func (p *Prober) Listeners() []info.Listener {
	in := p.cfg.Config.Internode.Listen
	out := []info.Listener{p.listener(in, "clustering", "inter-node and CLI tool communication")}
	if p.n.Serving() && !p.suspended() {
		for _, l := range p.cfg.Config.Listeners {
			out = append(out, p.listener(l, "amqp", purposeAMQP))
		}
		for _, l := range p.cfg.Config.SSLListeners {
			out = append(out, p.listener(l, "amqp/ssl", purposeAMQPS))
		}
	}
	for _, port := range p.ports() {
		if port.Err == nil {
			out = append(out, p.listener(port.Listener, port.Protocol(), port.Purpose()))
		}
	}
	return append(out, p.web.Listeners()...)
}

// ports returns the ports for protocols other than AMQP 0-9-1, or nil if the node serves no clients.
func (p *Prober) ports() []clients.Port {
	if s := p.n.Clients.Server(); s != nil && s.Serving() {
		return s.Ports()
	}
	return nil
}

// closedPorts says why each client port that should be open is not. If a reason has its own remedy, that follows as a second sentence.
func (p *Prober) closedPorts() (reasons []string) {
	for _, u := range p.cfg.Config.Unserved {
		reasons = append(reasons, fmt.Sprintf("open the port for %s on %s: %s. %s", u.Purpose, u.Address(), u.Cause,
			u.Remedy))
	}
	for _, port := range p.ports() {
		if port.Err != nil {
			reasons = append(reasons, port.Err.Error())
		}
	}
	return reasons
}

func (p *Prober) listener(l config.Listener, protocol, purpose string) info.Listener {
	host := l.Host
	if host == "" {
		host = "[::]"
	}
	return info.Listener{Node: p.cfg.Node, Interface: host, Port: l.Port, Protocol: protocol, Purpose: purpose}
}

// RecordedListeners returns the listeners of another node that the metadata record: those for clustering and AMQP.
func RecordedListeners(n *state.Node) []info.Listener {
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
		out = append(out, info.Listener{
			Node: n.Name, Interface: host, Port: uint16(number), Protocol: l.protocol, Purpose: l.purpose,
		})
	}
	return out
}

// certificatesInUse returns the function for certificates.Inventory.InUse, which looks up the certificates that a running listener has
// loaded.
func certificatesInUse(n *broker.Node, w *httplisten.Server) func(protocol string) clienttls.LoadedCertificates {
	return func(protocol string) clienttls.LoadedCertificates {
		switch protocol {
		case certificates.OfLinks:
			return n.LinkCertificates()
		case certificates.OfAPI, certificates.OfMetrics:
			return w.FilesOf(protocol).InUse()
		case certificates.OfWebSTOMP:
			return n.ClientFiles(info.PluginWebSTOMP).InUse()
		case certificates.OfWebMQTT:
			return n.ClientFiles(info.PluginWebMQTT).InUse()
		}
		return n.ClientFiles("").InUse() // the files of ssl_options
	}
}

// tlsFaults lists the faults that would spoil the node's next start, the authorities without a revocation list, and the unusable files of
// trust stores.
func (p *Prober) tlsFaults(ctx context.Context, _ admin.None) ([]admin.TLSFault, error) {
	all := p.restart.Faults(ctx, briefRestartCheckTimeout)
	add := func(f admin.TLSFault) {
		if !slices.Contains(all, f) { // several listeners may share a file
			all = append(all, f)
		}
	}
	for _, files := range []*clienttls.Files{
		p.n.ClientFiles(""), p.n.ClientFiles(info.PluginWebSTOMP), p.n.ClientFiles(info.PluginWebMQTT),
		p.web.FilesOf(certificates.OfAPI), p.web.FilesOf(certificates.OfMetrics),
	} {
		names, none := files.AuthoritiesWithoutCRL(time.Now()) // none: no authority has a revocation list
		for _, name := range names {
			add(admin.TLSFault{Kind: admin.TLSMissingCRL, Text: name, All: none})
		}
		for _, file := range files.UnusableTrustFiles() {
			add(admin.TLSFault{Kind: admin.TLSUnusableTrustFile, Text: file})
		}
	}
	return all, nil
}
