package config

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"warren/dataplane/base/info"
)

// Serving holds the settings that STOMP and MQTT have in common.
type Serving struct {
	Listeners, SSLListeners []Listener
	// NoDefaultPort is set if the plugin must not open its default port when Listeners is empty.
	NoDefaultPort bool
	TCP           TCP
	ProxyProtocol bool

	// DefaultUser and DefaultPassword are those of a client that names none.
	DefaultUser     string
	DefaultPassword Secret
	CertLogin       bool
	LoginTimeout    time.Duration

	Web WebSocket
}

// WebSocket says where and how a protocol is served to browsers.
type WebSocket struct {
	HTTP
	// NoDefaultPort is set if the plugin must not open its default port when HTTP.TCP has none.
	NoDefaultPort  bool
	Backlog        int
	ProxyProtocol  bool
	MaxConnections int      // 0: no limit
	Origins        []string // patterns; empty: all
	Binary         bool
	Compress       bool
	MaxMessage     int64 // bytes; 0: no limit but the protocol's
	HTTPLogin      bool
}

func defaultServing() Serving {
	return Serving{
		TCP: TCP{NoDelay: true, KeepAlive: true}, DefaultUser: "guest", DefaultPassword: "guest",
		LoginTimeout: 10 * time.Second, Web: WebSocket{HTTP: HTTP{Path: "/ws", TLS: defaultTLS()}},
	}
}

// family is a protocol with its two plugins: one for TCP, and one for WebSockets.
type family struct {
	name, group       string // the protocol's name in messages, and the prefix of its keys
	plugin, webPlugin string
	port, webPort     uint16                      // the default ports
	of                func(*Config) *Serving      // selects the protocol's settings in a Config
	state             func(*parser) *servingState // selects the protocol's state in the parser
}

func families() []family { return []family{stompFamily(), mqttFamily()} }

// Port is a port on which clients of STOMP or MQTT connect.
type Port struct {
	Listener
	Web, Secure bool
	MQTT        bool // otherwise STOMP
}

func (p Port) family() family {
	if p.MQTT {
		return mqttFamily()
	}
	return stompFamily()
}

// Speaks is the name of the port's protocol: STOMP or MQTT.
func (p Port) Speaks() string { return p.family().name }

// Plugin returns the plugin that the port belongs to.
func (p Port) Plugin() string {
	if p.Web {
		return p.family().webPlugin
	}
	return p.family().plugin
}

// Protocol is RabbitMQ's name of the port's listener.
func (p Port) Protocol() string {
	group := p.family().group
	return p.byTransport(group, group+"/ssl", "http/web-"+group, "https/web-"+group)
}

// Purpose is RabbitMQ's description of the port's listener.
func (p Port) Purpose() string {
	return p.Speaks() + p.byTransport("", " over TLS", " over WebSockets", " over WebSockets with TLS")
}

// Group returns the prefix of the port's configuration keys.
func (p Port) Group() string { return p.byTransport("", "", "web_", "web_") + p.family().group }

// Key is the key that sets the port.
func (p Port) Key() string {
	return p.Group() + p.byTransport(".listeners.tcp", ".listeners.ssl", ".tcp.port", ".ssl.port")
}

func (p Port) byTransport(plain, secure, web, secureWeb string) string {
	switch {
	case p.Web && p.Secure:
		return secureWeb
	case p.Web:
		return web
	case p.Secure:
		return secure
	}
	return plain
}

// ServingAt is the settings of a port's protocol.
func (c *Config) ServingAt(p Port) *Serving { return p.family().of(c) }

// Ports returns the configured ports of STOMP and MQTT, and the default ports of the enabled plugins that have none configured. A witness
// has no ports.
func (c *Config) Ports(plugins []string) (ports []Port) {
	if c.Witness {
		return nil
	}
	plugins = info.WithNeededPlugins(plugins)
	for _, f := range families() {
		s, mqtt := f.of(c), f.name == info.ProtocolMQTT
		for _, at := range s.Listeners {
			ports = append(ports, Port{Listener: at, MQTT: mqtt})
		}
		if len(s.Listeners) == 0 && !s.NoDefaultPort && slices.Contains(plugins, f.plugin) {
			ports = append(ports, Port{Listener: c.pluginListener("", f.port), MQTT: mqtt})
		}
		for _, at := range s.SSLListeners {
			ports = append(ports, Port{Listener: at, Secure: true, MQTT: mqtt})
		}
		if at := s.Web.TCP; !s.Web.NoDefaultPort && (at.On() || slices.Contains(plugins, f.webPlugin)) {
			if !at.On() {
				at = c.pluginListener(at.Host, f.webPort)
			}
			ports = append(ports, Port{Listener: at, Web: true, MQTT: mqtt})
		}
		if at := s.Web.SSL; at.On() {
			ports = append(ports, Port{Listener: at, Web: true, Secure: true, MQTT: mqtt})
		}
	}
	return ports
}

// UsesClientTLS says whether a listener of any protocol has the TLS of ssl_options.
func (c *Config) UsesClientTLS() bool {
	return len(c.SSLListeners)+len(c.STOMP.SSLListeners)+len(c.MQTT.SSLListeners) > 0
}

// servingState holds what the parser has read so far about a protocol's listeners.
type servingState struct {
	listeners, sslListeners []entry[Listener]
	noSSL                   bool
	origins                 []entry[string]
}

func (s *servingState) hasSSL() bool { return !s.noSSL && len(s.sslListeners) > 0 }

// keys returns the keys that set the protocol's Serving.
func (f family) keys() []key {
	tcp, ssl := f.group+".listeners.tcp", f.group+".listeners.ssl"
	password := secret()
	password.write = func(s Secret) (string, bool) { return s.String(), s != defaultServing().DefaultPassword }
	all := []key{
		none(tcp, "; a port is set by "+tcp+".1", func(p *parser) { f.of(p.c).NoDefaultPort = true },
			func(c *Config) bool { return f.of(c).NoDefaultPort }),
		list(tcp+".*", func(p *parser) *[]entry[Listener] { return &f.state(p).listeners }, parseListener,
			func(c *Config) []string { return texts(f.of(c).Listeners) }),
		none(ssl, "; a port is set by "+ssl+".1", func(p *parser) { f.state(p).noSSL = true }, never),
		list(ssl+".*", func(p *parser) *[]entry[Listener] { return &f.state(p).sslListeners }, parseListener,
			func(c *Config) []string { return texts(f.of(c).SSLListeners) }),
		value(f.group+".proxy_protocol", func(c *Config) *bool { return &f.of(c).ProxyProtocol }, flag()),
		value(f.group+".default_user", func(c *Config) *string { return &f.of(c).DefaultUser }, text()),
		value(f.group+".default_pass", func(c *Config) *Secret { return &f.of(c).DefaultPassword }, password),
		value(f.group+".ssl_cert_login", func(c *Config) *bool { return &f.of(c).CertLogin }, flag()),
		value(f.group+".login_timeout", func(c *Config) *time.Duration { return &f.of(c).LoginTimeout },
			whole(time.Millisecond, 100*time.Millisecond, day)),
	}
	sockets := tcpKeys(f.group+".tcp_listen_options", func(c *Config) *TCP { return &f.of(c).TCP })
	return slices.Concat(all, sockets, f.webSocketKeys())
}

// webSocketKeys returns the keys that set the protocol's WebSocket. again makes an alias of a key. bounded replaces the value 0, with which
// RabbitMQ switches the key off, by 1 and gives a warning.
func (f family) webSocketKeys() []key {
	group, of := "web_"+f.group, func(c *Config) *WebSocket { return &f.of(c).Web }
	on := func(name string, field func(*WebSocket) *bool) key {
		return value(group+name, func(c *Config) *bool { return field(of(c)) }, flag())
	}
	host := form[string]{parseIP, given[string]}
	tcp := portKey(group+".tcp.port", func(c *Config) *Listener { return &of(c).TCP })
	backlog := value(group+".tcp.backlog", func(c *Config) *int { return &of(c).Backlog }, optional(number(1, 1<<30)))
	return append([]key{
		tcp, again(group+".port", tcp),
		value(group+".tcp.ip", func(c *Config) *string { return &of(c).TCP.Host }, host),
		listenerOrNone(group+".tcp.listener", func(p *parser, at Listener) {
			of(p.c).TCP, of(p.c).NoDefaultPort = at, !at.On()
		}, func(c *Config) bool { return of(c).NoDefaultPort }),
		portKey(group+".ssl.port", func(c *Config) *Listener { return &of(c).SSL }),
		value(group+".ssl.ip", func(c *Config) *string { return &of(c).SSL.Host }, host),
		again(group+".ssl.listener", listenerOrNone("", func(p *parser, at Listener) { of(p.c).SSL = at }, never)),
		backlog, again(group+".ssl.backlog", backlog),
		value(group+".ws_path", func(c *Config) *string { return &of(c).Path }, form[string]{parseSocketPath, always[string]}),
		on(".ws_opts.compress", func(w *WebSocket) *bool { return &w.Compress }),
		value(group+".ws_opts.max_frame_size", func(c *Config) *int64 { return &of(c).MaxMessage }, optional(number[int64](1, 1<<40))),
		bounded(value(group+".max_connections", func(c *Config) *int { return &of(c).MaxConnections }, connectionMax()),
			"0", "1"),
		on(".proxy_protocol", func(w *WebSocket) *bool { return &w.ProxyProtocol }),
		list(group+".allow_origins.*", func(p *parser) *[]entry[string] { return &f.state(p).origins }, parseOrigin,
			func(c *Config) []string { return of(c).Origins }),
	}, tlsKeys(group+".ssl", func(c *Config) *ClientTLS { return &of(c).TLS })...)
}

// listenerOrNone is a key whose value is an address, or "none" for the zero Listener.
func listenerOrNone(name string, set func(*parser, Listener), isNone func(*Config) bool) key {
	k := none(name, "", func(*parser) {}, isNone)
	k.set = func(p *parser, _, text string) (err error) {
		var at Listener
		if text != "none" {
			at, err = parseListener(text)
		}
		if err == nil {
			set(p, at)
		}
		return err
	}
	return k
}

func parseSocketPath(s string) (string, error) {
	if !strings.HasPrefix(s, "/") {
		return "", fmt.Errorf("%q does not begin with a slash", clip(s))
	}
	return s, nil
}

// parseOrigin parses an allowed origin, and refuses a pattern that no browser's origin can match.
func parseOrigin(s string) (string, error) {
	_, host, complete := strings.Cut(s, "://")
	if _, err := path.Match(s, ""); err != nil || s != "*" && (!complete || host == "" || strings.Contains(host, "/")) {
		return "", fmt.Errorf("%q is not an origin such as https://shop.example.com or https://*.example.com:8443", clip(s))
	}
	if strings.HasPrefix(s, "https:") { // browsers leave out the usual port
		return strings.TrimSuffix(s, ":443"), nil
	}
	return strings.TrimSuffix(s, ":80"), nil
}

// finishServing completes a protocol's listeners. It must run after finishSSL, whose certificate the TLS listeners use.
func (p *parser) finishServing(f family) {
	s, lines, node := f.of(p.c), f.state(p), &p.c.ClientTLS
	if s.NoDefaultPort {
		p.warnSwitchedOff(f.group+".listeners.tcp", lines.listeners)
	} else {
		s.Listeners = p.finishListenerList(f.group+".listeners.tcp", lines.listeners)
	}
	if lines.noSSL {
		p.warnSwitchedOff(f.group+".listeners.ssl", lines.sslListeners)
	} else {
		s.SSLListeners = p.finishListenerList(f.group+".listeners.ssl", lines.sslListeners, s.Listeners...)
	}
	p.closeIfNoCertificate(&s.SSLListeners, f.name+" over TLS", "ssl_options", node)
	web, webGroup := &s.Web, "web_"+f.group
	web.Origins = inOrder(lines.origins)
	p.finishOffer(webGroup+".ssl", &web.TLS)
	if web.NoDefaultPort && web.TCP != (Listener{}) {
		p.warn("%s.tcp.port and %[1]s.tcp.ip have no effect: %[1]s.tcp.listener is set to none", webGroup)
		web.TCP = Listener{}
	}
	if web.SSL.On() {
		p.finishHTTPS(webGroup, f.name+" over WebSockets with TLS", &web.HTTP)
	}
	if s.CertLogin && !node.VerifyPeer && !web.TLS.VerifyPeer {
		p.warn("%s.ssl_cert_login has no effect: clients are asked for certificates only with ssl_options.verify = verify_peer",
			f.group)
		s.CertLogin = false
	}
}

// convertServing converts one setting of the plugin for STOMP or MQTT in Erlang's terms.
func (c *termConverter) convertServing(group, name string, value term) {
	switch {
	case value.kind != listTerm:
		c.convertNested(group+"."+escape(name), value)
	case name == "tcp_listeners" || name == "ssl_listeners":
		c.listeners(group+".listeners."+strings.TrimSuffix(name, "_listeners"), value)
	case name == "default_user" && group == "stomp":
		c.stompUser(value)
	case (name == "default_user" || name == "default_pass") && len(value.list) == 0: // Erlang's other way to write ""
		c.add(group+"."+name, value, "")
	default:
		c.convertNested(group+"."+escape(name), value)
	}
}
