package clients

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/door/outgoing"
)

// Listeners are the addresses where a node serves clients.
type Listeners struct {
	machine       machine.Machine
	plain, secure []config.Listener
	tcp           config.TCP
	files         *clienttls.Files // the certificates; nil if no listener uses TLS
	// proxyHeaderTimeout is how long a load balancer may take to send its PROXY header. It is 0 if the PROXY protocol is off.
	proxyHeaderTimeout time.Duration
	log                *slog.Logger

	cfg           *config.Config
	web           map[string]*webPorts // by plugin
	vhostMappings vhostMappings
	plugins       atomic.Pointer[[]string]
}

// webPorts is the state shared by the WebSocket ports of one protocol.
type webPorts struct {
	files *clienttls.Files // the certificates; nil if no port uses TLS
	open  atomic.Int64     // connections, counted only under a limit
}

// NewListeners prepares the configured listeners and reads their TLS certificates. A witness node gets no listeners.
func NewListeners(cfg *config.Config, on machine.Machine, log *slog.Logger) (*Listeners, error) {
	l := &Listeners{machine: on, tcp: cfg.TCP, log: log, cfg: cfg}
	l.web = map[string]*webPorts{info.PluginWebSTOMP: {}, info.PluginWebMQTT: {}}
	l.plugins.Store(&cfg.Plugins)
	if cfg.ProxyProtocol {
		l.proxyHeaderTimeout = cfg.HandshakeTimeout
	}
	if cfg.Witness {
		return l, nil
	}
	l.plain, l.secure = cfg.Listeners, cfg.SSLListeners
	var faults error
	if cfg.UsesClientTLS() {
		l.files, faults = clienttls.Open(cfg.ClientTLS, log)
	}
	for _, p := range cfg.Ports(nil) {
		if p.Web && p.Secure {
			files, err := clienttls.OpenGroup(p.Group()+".ssl", cfg.ServingAt(p).Web.TLS, cfg.ClientTLS, log)
			l.web[p.Plugin()].files = files
			faults = errors.Join(faults, err)
		}
	}
	return l, faults
}

// Addresses returns the addresses that are advertised to other nodes: the first listener without TLS and the first with TLS, or "" if there
// is none.
func (l *Listeners) Addresses() (plain, secure string) {
	if len(l.plain) > 0 {
		plain = l.plain[0].Address()
	}
	if len(l.secure) > 0 {
		secure = l.secure[0].Address()
	}
	return plain, secure
}

// CheckAddresses checks that the addresses are free, by opening and closing the listeners.
func (l *Listeners) CheckAddresses() error {
	open, err := l.open()
	for _, ln := range open {
		err = errors.Join(err, ln.Close())
	}
	return err
}

// network returns the network to listen on. A listener on "::" also accepts IPv4, unless another listener serves IPv4 on the same port.
func network(l config.Listener, all []config.Listener) string {
	for _, other := range all {
		if l.Host == "::" && other.Host == "0.0.0.0" && other.Port == l.Port {
			return "tcp6"
		}
	}
	return "tcp"
}

// open opens all listeners of AMQP 0-9-1, in order. If one fails, it closes the others again.
func (l *Listeners) open() (open []net.Listener, err error) {
	all := slices.Concat(l.plain, l.secure)
	for i, at := range all {
		ln, err := l.listen(at, network(at, all), l.tcp, l.proxyHeaderTimeout)
		if err != nil {
			for _, before := range open {
				_ = before.Close() // nothing was accepted
			}
			return nil, fmt.Errorf("AMQP listener: %w", err)
		}
		if i >= len(l.plain) {
			ln = tls.NewListener(outgoing.NewListener(ln), l.files.ServerConfig())
		}
		open = append(open, ln)
	}
	return open, nil
}

// listen opens one address. proxyHeaderTimeout is 0 if the PROXY protocol is off.
func (l *Listeners) listen(at config.Listener, network string, tcp config.TCP, proxyHeaderTimeout time.Duration) (net.Listener, error) {
	settings := net.ListenConfig{KeepAlive: -1}
	if tcp.KeepAlive {
		settings.KeepAlive = 0 // the usual interval
	}
	if tcp.SendTimeout > 0 { // Multipath TCP, which Go prefers, has no such option
		settings.SetMultipathTCP(false)
	}
	ln, err := l.machine.Listen(context.Background(), settings, network, at.Address())
	if err != nil {
		return nil, err
	}
	if err := tuneListener(ln, tcp); err != nil {
		l.log.Warn("option of a listener has no effect", "address", at.Address(), "error", err)
	}
	ln = tunedListener{ln, tcp}
	if proxyHeaderTimeout > 0 {
		ln = newProxiedListener(ln, proxyHeaderTimeout, l.log)
	}
	return ln, nil
}

// tunedListener sets the options of the sockets that it accepts.
type tunedListener struct {
	net.Listener
	options config.TCP
}

// Accept implements net.Listener. It ignores errors in setting options: such a connection is already broken, and its reader will notice.
func (l tunedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	tcp, ok := nc.(*net.TCPConn)
	if err != nil || !ok {
		return nc, err
	}
	o := l.options
	if !o.NoDelay { // Go's default is on
		_ = tcp.SetNoDelay(false)
	}
	if o.SendBuffer > 0 {
		_ = tcp.SetWriteBuffer(o.SendBuffer)
	}
	if o.ReceiveBuffer > 0 {
		_ = tcp.SetReadBuffer(o.ReceiveBuffer)
	}
	if o.Linger {
		_ = tcp.SetLinger(int(o.LingerTime.Seconds()))
	}
	return nc, nil
}
