package clients

import (
	"slices"
	"strconv"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// This file predicts for the health checks whether a new client would be served at each port. An open port does not prove that: the
// certificate may have expired, or the default virtual host of MQTT may have been deleted.

// Obstacle is what keeps new clients from being served at a port.
type Obstacle int

// These obstacles affect single ports. Package door reports the obstacles that affect all ports.
const (
	NoObstacle Obstacle = iota
	PortClosed
	HandshakeFails
	PortFull
	DefaultMissing // the clients' configured default virtual host or exchange does not exist
)

// PortReadiness predicts whether a client that connected to a port now would be served, and if not, why.
type PortReadiness struct {
	Protocol string // RabbitMQ's name of the listener
	Port     uint16
	AMQP     bool
	Obstacle Obstacle
	// Text describes the obstacle in a clause about the node. It reveals nothing that only a logged-in user may see.
	Text string
	// OtherVHostsServed is set if clients that choose another virtual host are still served.
	OtherVHostsServed bool

	at config.Port // unset for a port of AMQP
}

// PortReadiness has one entry for each port of each protocol.
func (s *Server) PortReadiness(now time.Time) []PortReadiness {
	all := s.cfg.Listeners.prospects(s.Ports(), now)
	for i := range all {
		if p := &all[i]; !p.AMQP && p.Obstacle == NoObstacle {
			p.Obstacle, p.Text, p.OtherVHostsServed = s.obstacleAfterLogin(p.at)
		}
	}
	return all
}

// PortReadiness is Server.PortReadiness for a node that is not running. It reports only problems with certificates.
func (l *Listeners) PortReadiness(now time.Time) []PortReadiness {
	var ports []Port
	for _, p := range l.Ports() {
		ports = append(ports, Port{Port: p})
	}
	return l.prospects(ports, now)
}

// prospects checks the ports of AMQP and the other given ports for obstacles that a client meets before its login.
func (l *Listeners) prospects(others []Port, now time.Time) (all []PortReadiness) {
	for _, at := range l.plain {
		all = append(all, PortReadiness{Protocol: "amqp", Port: at.Port, AMQP: true})
	}
	for _, at := range l.secure {
		p := PortReadiness{Protocol: "amqp/ssl", Port: at.Port, AMQP: true}
		p.Text = l.files.Refusal(now)
		if p.Text != "" {
			p.Obstacle = HandshakeFails
		}
		all = append(all, p)
	}
	for _, at := range others {
		p := PortReadiness{Protocol: at.Protocol(), Port: at.Port.Port, at: at.Port}
		p.Obstacle, p.Text = l.obstacleBeforeLogin(at, now)
		all = append(all, p)
	}
	return all
}

// obstacleBeforeLogin returns what would stop a client at a port before it logs in: a closed port, a bad certificate, or the limit on connections.
func (l *Listeners) obstacleBeforeLogin(p Port, now time.Time) (Obstacle, string) {
	if p.Err != nil {
		return PortClosed, "it cannot open the port"
	}
	if p.Secure {
		if why := l.Files(p.Plugin()).Refusal(now); why != "" {
			return HandshakeFails, why
		}
	}
	if most := l.cfg.ServingAt(p.Port).Web.MaxConnections; p.Web && most > 0 && l.web[p.Plugin()].open.Load() >= int64(most) {
		return PortFull, "it has as many connections as " + p.Group() + ".max_connections allows"
	}
	return NoObstacle, ""
}

// The global parameters by which package mqtt chooses a client's virtual host.
const (
	portMapping        = "mqtt_port_to_vhost_mapping"
	certificateMapping = "mqtt_default_vhosts"
)

// portDefaults is the default virtual host and exchange for the clients of a port.
type portDefaults struct {
	vhost, key string // key is the setting that names vhost
	exchange   string // "" if the clients need no exchange
	// avoidable is set if all clients may be choosing other virtual hosts, so that the default need not exist. Operators who name virtual
	// hosts in their clients often delete "/", whereas a virtual host named in the configuration is meant to be used.
	avoidable bool
}

// defaultsAt returns the default virtual host and exchange for the clients of a port.
func (s *Server) defaultsAt(p config.Port) portDefaults {
	cfg := s.cfg.Listeners.cfg
	if !p.MQTT {
		return portDefaults{vhost: cfg.STOMP.DefaultVHost, key: "stomp.default_vhost", avoidable: cfg.STOMP.DefaultVHost == "/"}
	}
	h := portDefaults{vhost: cfg.MQTT.VHost, key: "mqtt.vhost", exchange: cfg.MQTT.Exchange}
	h.avoidable = h.vhost == "/" && !cfg.MQTT.IgnoreColons
	if vhost, mapped := s.mappedVHost(portMapping, strconv.Itoa(int(p.Port))); mapped {
		h.vhost, h.key, h.avoidable = vhost, portMapping, false
	}
	s.cfg.Node.View(func(st *state.State) {
		byCertificate := slices.ContainsFunc(st.Globals(), func(g *state.Global) bool { return g.Name == certificateMapping })
		h.avoidable = h.avoidable || p.Secure && byCertificate
	})
	return h
}

// whyUnusable returns why vhost cannot serve as the clients' default, or "" if it can.
func (h portDefaults) whyUnusable(st *state.State, vhost string) string {
	if _, exists := st.Vhost(vhost); !exists {
		return "the virtual host that " + h.key + " names does not exist"
	}
	if _, exists := st.Exchange(vhost, h.exchange); !exists && h.exchange != "" {
		return "the exchange that mqtt.exchange names does not exist in the virtual host of " + h.key
	}
	return ""
}

// obstacleAfterLogin reports a missing default virtual host or exchange of a port. partly says that clients can still use another virtual host.
func (s *Server) obstacleAfterLogin(p config.Port) (o Obstacle, text string, partly bool) {
	h := s.defaultsAt(p)
	s.cfg.Node.View(func(st *state.State) {
		text = h.whyUnusable(st, h.vhost)
		if text != "" {
			o = DefaultMissing
			partly = h.avoidable && slices.ContainsFunc(st.Vhosts(), func(v *state.Vhost) bool { return h.whyUnusable(st, v.Name) == "" })
		}
	})
	return o, text, partly
}

// UserCounts returns how many connections and channels a user has open on this node. owner is the name under which the user's limits are stored.
func (s *Server) UserCounts(owner string) (connections, channels int64) {
	n := s.count(countQuestion{User: owner})
	return n.OfUser, n.Channels
}
