package config

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"warren/dataplane/info"
)

// STOMP says where and how clients of that protocol are served.
type STOMP struct {
	Listeners, SSLListeners []Listener
	// NoDefaultPort: the plugin does not open its port where Listeners is empty.
	NoDefaultPort bool
	TCP           TCP
	ProxyProtocol bool

	// DefaultUser and DefaultPassword are those of a client that names none.
	DefaultUser     string
	DefaultPassword Secret
	DefaultVHost    string
	TopicExchange   string
	NackRequeue     bool
	ImplicitConnect bool
	CertLogin       bool
	HideServer      bool
	LoginTimeout    time.Duration
	MaxFrame        int64 // bytes

	Web WebSocket
}

// WebSocket says where and how a protocol is served to browsers.
type WebSocket struct {
	HTTP
	// NoDefaultPort: the plugin does not open its port where HTTP.TCP has none.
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

func defaultSTOMP() STOMP {
	return STOMP{
		TCP: TCP{NoDelay: true, KeepAlive: true}, DefaultUser: "guest", DefaultPassword: "guest", DefaultVHost: "/",
		TopicExchange: "amq.topic", NackRequeue: true, LoginTimeout: 10 * time.Second, MaxFrame: 4 << 20,
		Web: WebSocket{HTTP: HTTP{Path: "/ws", TLS: defaultTLS()}},
	}
}

// Port is where clients of another protocol than AMQP 0-9-1 connect.
type Port struct {
	Listener
	Web, Secure bool
}

// Protocol is RabbitMQ's name of the port's listener.
func (p Port) Protocol() string {
	return p.choose("stomp", "stomp/ssl", "http/web-stomp", "https/web-stomp")
}

// Purpose is RabbitMQ's description of the port's listener.
func (p Port) Purpose() string {
	return p.choose("STOMP", "STOMP over TLS", "STOMP over WebSockets", "STOMP over WebSockets with TLS")
}

// Key is the key that sets the port.
func (p Port) Key() string {
	return p.choose("stomp.listeners.tcp", "stomp.listeners.ssl", "web_stomp.tcp.port", "web_stomp.ssl.port")
}

func (p Port) choose(plain, secure, web, secureWeb string) string {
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

// Ports are those that the configuration sets, and those that the plugins open where it sets none. As in RabbitMQ, the
// plugin for WebSockets enables the other one. A witness has none.
func (c *Config) Ports(plugins []string) (ports []Port) {
	if c.Witness {
		return nil
	}
	s, web := &c.STOMP, slices.Contains(plugins, info.PluginWebSTOMP)
	for _, at := range s.Listeners {
		ports = append(ports, Port{Listener: at})
	}
	if len(s.Listeners) == 0 && !s.NoDefaultPort && (web || slices.Contains(plugins, info.PluginSTOMP)) {
		ports = append(ports, Port{Listener: Listener{Port: 61613}})
	}
	for _, at := range s.SSLListeners {
		ports = append(ports, Port{Listener: at, Secure: true})
	}
	if at := s.Web.TCP; !s.Web.NoDefaultPort && (at.Port != 0 || web) {
		ports = append(ports, Port{Listener: Listener{Host: at.Host, Port: cmp.Or(at.Port, 15674)}, Web: true})
	}
	if at := s.Web.SSL; at.Port != 0 {
		ports = append(ports, Port{Listener: at, Web: true, Secure: true})
	}
	return ports
}

// stompState is what the lines about STOMP have said so far.
type stompState struct {
	listeners, sslListeners []entry[Listener]
	noSSL                   bool
	origins                 []entry[string]
}

func stompKeys() []key {
	of := func(c *Config) *STOMP { return &c.STOMP }
	on := func(name string, field func(*STOMP) *bool) key {
		return value(name, func(c *Config) *bool { return field(of(c)) }, flag())
	}
	named := func(name string, field func(*STOMP) *string) key {
		return value(name, func(c *Config) *string { return field(of(c)) }, text())
	}
	password := secret()
	password.write = func(s Secret) (string, bool) { return s.String(), s != defaultSTOMP().DefaultPassword }
	all := []key{
		none("stomp.listeners.tcp", "; a port is set by stomp.listeners.tcp.1", func(p *parser) { of(p.c).NoDefaultPort = true },
			func(c *Config) bool { return of(c).NoDefaultPort }),
		list("stomp.listeners.tcp.*", func(p *parser) *[]entry[Listener] { return &p.stomp.listeners }, parseListener,
			func(c *Config) []string { return texts(of(c).Listeners) }),
		none("stomp.listeners.ssl", "; a port is set by stomp.listeners.ssl.1", func(p *parser) { p.stomp.noSSL = true }, never),
		list("stomp.listeners.ssl.*", func(p *parser) *[]entry[Listener] { return &p.stomp.sslListeners }, parseListener,
			func(c *Config) []string { return texts(of(c).SSLListeners) }),
		on("stomp.proxy_protocol", func(s *STOMP) *bool { return &s.ProxyProtocol }),
		named("stomp.default_user", func(s *STOMP) *string { return &s.DefaultUser }),
		value("stomp.default_pass", func(c *Config) *Secret { return &of(c).DefaultPassword }, password),
		named("stomp.default_vhost", func(s *STOMP) *string { return &s.DefaultVHost }),
		named("stomp.default_topic_exchange", func(s *STOMP) *string { return &s.TopicExchange }),
		on("stomp.default_nack_requeue", func(s *STOMP) *bool { return &s.NackRequeue }),
		on("stomp.implicit_connect", func(s *STOMP) *bool { return &s.ImplicitConnect }),
		on("stomp.ssl_cert_login", func(s *STOMP) *bool { return &s.CertLogin }),
		on("stomp.hide_server_info", func(s *STOMP) *bool { return &s.HideServer }),
		value("stomp.login_timeout", func(c *Config) *time.Duration { return &of(c).LoginTimeout },
			whole(time.Millisecond, 100*time.Millisecond, day)),
		value("stomp.max_frame_size", func(c *Config) *int64 { return &of(c).MaxFrame }, number[int64](1, 1<<40)),
	}
	return slices.Concat(all, tcpKeys("stomp.tcp_listen_options", func(c *Config) *TCP { return &of(c).TCP }),
		webSocketKeys("web_stomp", func(c *Config) *WebSocket { return &of(c).Web }))
}

func webSocketKeys(group string, of func(*Config) *WebSocket) []key {
	on := func(name string, field func(*WebSocket) *bool) key {
		return value(group+name, func(c *Config) *bool { return field(of(c)) }, flag())
	}
	port, host := optional(number[uint16](1, 65535)), form[string]{parseIP, given[string]}
	tcp := value(group+".tcp.port", func(c *Config) *uint16 { return &of(c).TCP.Port }, port)
	backlog := value(group+".tcp.backlog", func(c *Config) *int { return &of(c).Backlog }, optional(number(1, 1<<30)))
	return append([]key{
		tcp, again(group+".port", tcp),
		value(group+".tcp.ip", func(c *Config) *string { return &of(c).TCP.Host }, host),
		listenerOrNone(group+".tcp.listener", func(p *parser, at Listener) {
			of(p.c).TCP, of(p.c).NoDefaultPort = at, at.Port == 0
		}, func(c *Config) bool { return of(c).NoDefaultPort }),
		value(group+".ssl.port", func(c *Config) *uint16 { return &of(c).SSL.Port }, port),
		value(group+".ssl.ip", func(c *Config) *string { return &of(c).SSL.Host }, host),
		again(group+".ssl.listener", listenerOrNone("", func(p *parser, at Listener) { of(p.c).SSL = at }, never)),
		backlog, again(group+".ssl.backlog", backlog),
		value(group+".ws_path", func(c *Config) *string { return &of(c).Path }, form[string]{parseSocketPath, always[string]}),
		value(group+".ws_frame", func(c *Config) *bool { return &of(c).Binary }, either("text", "binary")),
		on(".ws_opts.compress", func(w *WebSocket) *bool { return &w.Compress }),
		value(group+".ws_opts.max_frame_size", func(c *Config) *int64 { return &of(c).MaxMessage }, optional(number[int64](1, 1<<40))),
		value(group+".max_connections", func(c *Config) *int { return &of(c).MaxConnections }, connectionMax()),
		on(".proxy_protocol", func(w *WebSocket) *bool { return &w.ProxyProtocol }),
		on(".use_http_auth", func(w *WebSocket) *bool { return &w.HTTPLogin }),
		list(group+".allow_origins.*", func(p *parser) *[]entry[string] { return &p.stomp.origins }, parseOrigin,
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

// parseOrigin refuses what no browser's origin can match.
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

// finishSTOMP comes after finishSSL, whose certificate the listeners with TLS use.
func (p *parser) finishSTOMP() {
	s, node := &p.c.STOMP, &p.c.ClientTLS
	if s.NoDefaultPort {
		p.switchedOff("stomp.listeners.tcp", p.stomp.listeners)
	} else {
		s.Listeners = p.finishList("stomp.listeners.tcp", p.stomp.listeners)
	}
	if p.stomp.noSSL {
		p.switchedOff("stomp.listeners.ssl", p.stomp.sslListeners)
	} else {
		s.SSLListeners = p.finishList("stomp.listeners.ssl", p.stomp.sslListeners, s.Listeners...)
	}
	if len(s.SSLListeners) > 0 && (node.CertFile == "" || node.KeyFile == "") {
		p.fail(errors.New("stomp.listeners.ssl needs ssl_options.certfile and ssl_options.keyfile"))
	}
	if s.TopicExchange == "" {
		p.fail(errors.New("stomp.default_topic_exchange is empty: name an exchange, or remove the line"))
	}
	web := &s.Web
	web.Origins = inOrder(p.stomp.origins)
	p.finishOffer("web_stomp.ssl", &web.TLS)
	if web.NoDefaultPort && web.TCP != (Listener{}) {
		p.warn("web_stomp.tcp.port and web_stomp.tcp.ip have no effect: web_stomp.tcp.listener is set to none")
		web.TCP = Listener{}
	}
	if web.SSL.Port != 0 {
		p.finishSecure("web_stomp", &web.HTTP)
	}
	if s.CertLogin && !node.VerifyPeer && !web.TLS.VerifyPeer {
		p.warn("stomp.ssl_cert_login has no effect: clients are asked for certificates only with ssl_options.verify = verify_peer")
		s.CertLogin = false
	}
}

// stomp converts one setting of the STOMP plugin in Erlang's terms.
func (c *termConverter) stomp(name string, value term) {
	switch {
	case (name == "tcp_listeners" || name == "ssl_listeners") && value.kind == listTerm:
		c.listeners("stomp.listeners."+strings.TrimSuffix(name, "_listeners"), value)
	case name == "default_user" && value.kind == listTerm:
		login := map[string]string{}
		for _, part := range value.list {
			field, text, _ := pair(part)
			login[field] = text.text
		}
		c.add("stomp.default_user", value, login["login"])
		c.add("stomp.default_pass", value, login["passcode"])
	default:
		c.flatten("stomp."+escape(name), value)
	}
}
