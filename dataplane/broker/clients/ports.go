package clients

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/dataplane/door/mqtt"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/door/stomp"
	"warren/dataplane/door/websocket"
	"warren/metadata/state"
)

// The ports of STOMP and MQTT open and close as their plugins are enabled and disabled. A node keeps running if it cannot open one, because
// earlier releases ignored these settings and an upgrade must not prevent a start.

// Port is a port of STOMP or MQTT. Err says why it could not be opened, and is nil if it is open.
type Port struct {
	config.Port
	Err error

	listener net.Listener
}

// Plugins returns the plugins among info.ProtocolPlugins that are enabled now.
func (l *Listeners) Plugins() []string { return *l.plugins.Load() }

// Ports returns the ports that should be open, given the enabled plugins.
func (l *Listeners) Ports() []config.Port { return l.cfg.Ports(l.Plugins()) }

// openPort opens a port of STOMP or MQTT, and wraps it as configured: the PROXY protocol first, then TLS, then WebSocket.
func (l *Listeners) openPort(p config.Port) (net.Listener, error) {
	s := l.cfg.ServingAt(p)
	tcp, behindProxy, files := s.TCP, s.ProxyProtocol, l.files
	if p.Web {
		tcp, behindProxy, files = config.TCP{NoDelay: true, KeepAlive: true, Backlog: s.Web.Backlog}, s.Web.ProxyProtocol, l.web[p.Plugin()].files
	}
	var proxyHeaderTimeout time.Duration
	if behindProxy {
		proxyHeaderTimeout = l.cfg.HandshakeTimeout
	}
	ln, err := l.listen(p.Listener, network(p.Listener, slices.Concat(s.Listeners, s.SSLListeners)), tcp, proxyHeaderTimeout)
	if err != nil {
		return nil, fmt.Errorf("open the port for %s: %w; free it, or set another with %s", p.Purpose(), err, p.Key())
	}
	if p.Secure || p.Web {
		ln = outgoing.NewListener(ln)
	}
	if p.Secure {
		ln = tls.NewListener(ln, files.ServerConfig())
	}
	if p.Web {
		options := websocket.Options{
			Path: s.Web.Path, Subprotocols: stomp.Subprotocols(), Origins: s.Web.Origins, OriginsKey: p.Group() + ".allow_origins",
			Binary: s.Web.Binary, Compress: s.Web.Compress, MaxMessage: s.Web.MaxMessage,
		}
		if p.MQTT {
			options.Subprotocols, options.NeedSubprotocol, options.RefuseText = mqtt.Subprotocols(), true, true
		}
		ln = websocket.NewListener(ln, options)
	}
	return ln, nil
}

// Files returns the TLS files of a WebSocket plugin's listeners, or those of ssl_options for any other name. It returns nil if none of
// these listeners uses TLS.
func (l *Listeners) Files(plugin string) *clienttls.Files {
	if web, ok := l.web[plugin]; ok {
		return web.files
	}
	return l.files
}

// CheckCertificate is door.Config.CheckCertificate.
func (l *Listeners) CheckCertificate(s *tls.ConnectionState, protocol string) error {
	switch {
	case strings.HasPrefix(protocol, info.ProtocolWebSTOMP):
		return l.web[info.PluginWebSTOMP].files.Check(s)
	case strings.HasPrefix(protocol, info.ProtocolWebMQTT):
		return l.web[info.PluginWebMQTT].files.Check(s)
	}
	return l.files.Check(s)
}

// protocolAt returns the protocol to serve on a port, with its connection limit if it has one.
func (s *Server) protocolAt(p config.Port, v *serving) door.Protocol {
	l := s.cfg.Listeners
	var protocol door.Protocol = s.stompConfig(v)
	if p.MQTT {
		protocol = s.mqttConfig()
	}
	if most := l.cfg.ServingAt(p).Web.MaxConnections; p.Web && most > 0 {
		return limited{protocol, p.Group() + ".max_connections", int64(most), &l.web[p.Plugin()].open}
	}
	return protocol
}

func (s *Server) stompConfig(v *serving) *stomp.Config {
	c := &s.cfg.Listeners.cfg.STOMP
	protocol := &stomp.Config{
		DefaultUser: c.DefaultUser, DefaultPassword: string(c.DefaultPassword), DefaultVHost: c.DefaultVHost,
		TopicExchange: c.TopicExchange, NackRequeue: c.NackRequeue, ImplicitConnect: c.ImplicitConnect, CertLogin: c.CertLogin,
		HTTPLogin: c.Web.HTTPLogin, LoginTimeout: c.LoginTimeout, MaxFrame: c.MaxFrame,
	}
	if product := v.amqp.Product(); !c.HideServer {
		protocol.Server = product.Name + "/" + product.Version
	}
	return protocol
}

func (s *Server) mqttConfig() *mqtt.Config {
	c := &s.cfg.Listeners.cfg.MQTT
	return &mqtt.Config{
		Anonymous: c.Anonymous, DefaultUser: c.DefaultUser, DefaultPassword: string(c.DefaultPassword),
		CertLogin: c.CertLogin, IgnoreColons: c.IgnoreColons, VHost: c.VHost, Exchange: c.Exchange, Sparkplug: c.Sparkplug,
		LoginTimeout: c.LoginTimeout, Prefetch: c.Prefetch, SessionExpiry: c.SessionExpiry, MaxSessionExpiry: c.MaxSessionExpiry,
		MaxKeepAlive: c.MaxKeepAlive, Quorum: c.Quorum, MailboxLimit: c.MailboxLimit, TopicAliases: c.TopicAliases,
		RetainsNothing: c.RetainedLimit == 0 || c.RetainedBytes == 0,
		MaxConnect:     c.MaxConnect, MaxPacket: c.MaxPacket, Mapping: s.mappedVHost, Stalls: s.cfg.Stalls,
	}
}

// mappedVHost is mqtt.Config.Mapping. It looks key up in a global parameter that maps MQTT clients to virtual hosts.
func (s *Server) mappedVHost(parameter, key string) (vhost string, ok bool) {
	var value string
	s.cfg.Node.View(func(st *state.State) {
		for _, g := range st.Globals() {
			if g.Name == parameter {
				value = g.Value
			}
		}
	})
	vhost, ok = s.cfg.Listeners.vhostMappings.of(parameter, value)[key].(string)
	return vhost, ok
}

// vhostMappings caches the decoded global parameters that map MQTT clients to virtual hosts. One parameter may name thousands of devices, which
// all connect at once.
type vhostMappings struct {
	mu     sync.Mutex
	byName map[string]mapping
}

type mapping struct {
	value   string
	decoded map[string]any
}

// of returns the decoded value of a parameter. It decodes again only when the value has changed.
func (m *vhostMappings) of(parameter, value string) map[string]any {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.byName[parameter]; known.value == value {
		return known.decoded
	}
	var decoded map[string]any
	_ = json.Unmarshal([]byte(value), &decoded) // an earlier release stored any value; one that is not a JSON object maps nothing
	if m.byName == nil {
		m.byName = map[string]mapping{}
	}
	m.byName[parameter] = mapping{value, decoded}
	return decoded
}

// limited is a protocol with a limit of its own on connections.
type limited struct {
	door.Protocol
	key  string // the configuration key that sets the limit
	most int64
	open *atomic.Int64
}

type limitedConn struct {
	door.Conn
	limited limited
	client  *door.Client
}

// Attach implements door.Protocol.
func (l limited) Attach(c *door.Client) door.Conn { return limitedConn{l.Protocol.Attach(c), l, c} }

// Details implements door.Detailer.
func (c limitedConn) Details() door.Table {
	if changing, ok := c.Conn.(door.Detailer); ok {
		return changing.Details()
	}
	return c.client.Info.Details
}

// Serve implements door.Conn.
func (c limitedConn) Serve() {
	defer c.limited.open.Add(-1)
	if c.limited.open.Add(1) > c.limited.most {
		c.client.Log.Warn("connection refused", "reason", c.limited.key+" is reached")
		return
	}
	c.Conn.Serve()
}

// setPorts closes the ports that are not in wanted, and opens the wanted ones that are not open yet. v is the state of the server while it
// serves clients. The caller holds Server.changing.
func (s *Server) setPorts(v *serving, wanted []config.Port) (faults error) {
	var now []Port
	for _, p := range *v.ports.Load() {
		switch {
		case p.listener == nil: // it failed to open, and is tried again below if wanted
		case slices.Contains(wanted, p.Port):
			now = append(now, p)
		default:
			_ = p.listener.Close() // nothing is accepted any more either way
		}
	}
	for _, want := range wanted {
		if slices.ContainsFunc(now, func(p Port) bool { return p.Port == want }) {
			continue
		}
		ln, err := s.cfg.Listeners.openPort(want)
		now = append(now, Port{want, err, ln})
		if err != nil {
			s.cfg.Log.Error("clients of a protocol cannot connect", "protocol", want.Protocol(), "error", err)
			faults = errors.Join(faults, err)
			continue
		}
		protocol := s.protocolAt(want, v)
		v.accepting.Go(func() { _ = v.amqp.Acceptor.Serve(ln, protocol) }) // it returns when the listener is closed
		s.logPort(want)
	}
	v.ports.Store(&now)
	return faults
}

func (s *Server) logPort(p config.Port) {
	about := []any{"protocol", p.Protocol(), "address", p.Address()}
	// Ports(nil) are the ports that the configuration opens without any enabled plugin.
	if !slices.Contains(s.cfg.Listeners.cfg.Ports(nil), p) {
		about = append(about, "reason", "its plugin is enabled; "+p.Key()+" sets another address")
	}
	s.cfg.Log.Info("serving "+p.Speaks()+" clients", about...)
}

// Ports returns the ports of STOMP and MQTT that should be open now, each with its state.
func (s *Server) Ports() []Port {
	if v := s.currentServing(); v != nil {
		return *v.ports.Load()
	}
	return nil
}

// SetPlugins enables the given plugins of info.ProtocolPlugins and disables the others. It closes the connections of a protocol that has no
// port left. The error names the ports that cannot be opened.
func (s *Server) SetPlugins(plugins []string) error {
	defer s.change()() // locks Server.changing until the return
	s.cfg.Listeners.plugins.Store(&plugins)
	v, wanted := s.serving, s.cfg.Listeners.Ports()
	if v == nil {
		return nil
	}
	var err error
	if !v.suspended.Load() {
		err = s.setPorts(v, wanted)
	}
	for _, c := range v.amqp.Connections() {
		plugin := info.PluginOf(c.Protocol)
		if plugin != "" && !slices.ContainsFunc(wanted, func(p config.Port) bool { return p.Plugin() == plugin }) {
			v.amqp.CloseConnection(c.ID, "an operator has disabled the plugin of this protocol")
		}
	}
	return err
}
