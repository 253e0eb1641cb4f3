package broker

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/clients"
)

// ErrStaysClosed means that the listeners cannot be opened at an operator's request. The wrapping error says why.
var ErrStaysClosed = errors.New("the node accepts no client connections")

// ResumeListeners lets clients connect again after Suspend or a drain. A drained node stays in maintenance, as in RabbitMQ. It returns nil
// only if the listeners are open, and otherwise ErrNotUp, ErrStaysClosed, or the error of listening on an address.
func (n *Node) ResumeListeners() error {
	inc := n.current.Load()
	if inc == nil {
		return ErrNotUp
	}
	if n.Maintenance.Active() {
		if n.data.Retiring() {
			return fmt.Errorf("%w: it is being retired; 'rabbitmq-upgrade revive' ends that", ErrStaysClosed)
		}
		inc.listenersResumed.Store(true)
	}
	inc.clients.Reconcile()
	if err := inc.clients.Resume(); err != nil {
		return err
	}
	if why := (clientNode{inc}).ClosedReason(); why != "" {
		return fmt.Errorf("%w: %s", ErrStaysClosed, why)
	}
	if !n.Serving() {
		return ErrNotUp
	}
	return nil
}

// Plugins returns the plugins of info.ProtocolPlugins whose protocols the node serves, either on a plugin's default port or on a configured
// one.
func (n *Node) Plugins() (on []string) {
	on = slices.Clone(n.listeners.Plugins())
	for _, p := range n.listeners.Ports() {
		on = append(on, p.Plugin())
	}
	return info.WithNeededPlugins(on)
}

// ClientFiles returns the TLS files of a WebSocket plugin's listeners, or those of ssl_options for any other name. It returns nil if none
// of these listeners uses TLS.
func (n *Node) ClientFiles(plugin string) *clienttls.Files { return n.listeners.Files(plugin) }

// CheckFiles runs Check on this node's configuration, to find out whether its next start would succeed. It logs nothing.
func (n *Node) CheckFiles() error {
	cfg := n.cfg
	cfg.Log = slog.New(slog.DiscardHandler)
	return Check(cfg)
}

// InternodeAddress is where other nodes reach this one.
func (n *Node) InternodeAddress() string { return n.cfg.InternodeAddress() }

// LinkCertificates returns the certificates that the node shows to other nodes and to tools.
func (n *Node) LinkCertificates() clienttls.LoadedCertificates {
	return clienttls.LoadedCertificates{Chain: n.linkChain}
}

// LinkAuthorities returns the certificate authorities against which the node verifies other nodes, or nil without TLS between nodes.
func (n *Node) LinkAuthorities() *x509.CertPool { return n.linkAuthorities }

// PortReadiness describes each port for clients that the node is configured for, whether or not it is in service.
func (n *Node) PortReadiness() []clients.PortReadiness { return n.listeners.PortReadiness(time.Now()) }

// EnabledPlugins returns the plugins of info.ProtocolPlugins that were enabled by name, at the start or since.
func (n *Node) EnabledPlugins() []string { return n.listeners.Plugins() }

// SwitchPlugins enables and disables some of info.ProtocolPlugins until the node stops. It returns ErrNotUp, or the error of listening on a
// port.
func (n *Node) SwitchPlugins(enable, disable []string) error {
	inc := n.current.Load()
	if inc == nil {
		return ErrNotUp
	}
	// A plugin is on afterwards if it is in enable, or if it was on and is not in disable.
	return inc.clients.SetPlugins(slices.DeleteFunc(info.ProtocolPlugins(), func(name string) bool {
		return !slices.Contains(enable, name) && (slices.Contains(disable, name) || !slices.Contains(n.listeners.Plugins(), name))
	}))
}
