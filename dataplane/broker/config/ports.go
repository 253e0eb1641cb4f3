package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// SharedPorts returns an error for each pair of the node's listeners that cannot both be opened. Parse accepts such pairs, because a node
// can still run if, for example, an AMQP listener has taken the port of an HTTP listener. The check of a configuration before a start calls
// SharedPorts to report them.
func (c *Config) SharedPorts() error {
	type use struct {
		key string
		at  Listener
	}
	uses := []use{
		{"warren.internode.listen", c.Internode.Listen},
		{"management.tcp.port", c.Management.TCP}, {"management.ssl.port", c.Management.SSL},
		{"prometheus.tcp.port", c.Prometheus.TCP}, {"prometheus.ssl.port", c.Prometheus.SSL},
	}
	if debug, err := netip.ParseAddrPort(strings.Replace(c.DebugListen, "localhost:", "127.0.0.1:", 1)); err == nil {
		uses = append(uses, use{"warren.debug.listen", Listener{Host: debug.Addr().String(), Port: debug.Port()}})
	}
	if !c.Witness {
		for _, at := range c.Listeners {
			uses = append(uses, use{"listeners.tcp", at})
		}
		for _, at := range c.SSLListeners {
			uses = append(uses, use{"listeners.ssl", at})
		}
	}
	for _, p := range c.Ports(c.Plugins) {
		uses = append(uses, use{p.Key(), p.Listener})
	}
	var faults []error
	for i, a := range uses {
		for _, b := range uses[:i] {
			ofClients := strings.Contains(a.key, "listeners.") && strings.Contains(b.key, "listeners.") // both are listeners for clients
			if hosts := a.at.Host + " " + b.at.Host; ofClients && (hosts == ":: 0.0.0.0" || hosts == "0.0.0.0 ::") {
				continue // each serves its own address family
			}
			if a.at.Port != 0 && a.at.Port == b.at.Port && overlap(a.at.Host, b.at.Host) {
				faults = append(faults, fmt.Errorf("%s and %s both use port %d: give one of them another", b.key, a.key, a.at.Port))
			}
		}
	}
	return errors.Join(faults...)
}

// loopback is the host of a private node's listeners.
const loopback = "127.0.0.1"

// makePrivate applies the defaults of Sources.Private.
func (c *Config) makePrivate() {
	free := Listener{Host: loopback, AnyPort: true}
	c.Private = true
	c.Listeners = []Listener{free}
	c.Internode.Listen, c.Management.TCP, c.Prometheus.TCP = free, free, free
	for _, h := range c.httpServers() {
		h.SSL.Host = loopback
	}
}

// httpServers returns the settings of all servers of HTTP, including those for WebSockets.
func (c *Config) httpServers() []*HTTP {
	return []*HTTP{&c.Management.HTTP, &c.Prometheus.HTTP, &c.STOMP.Web.HTTP, &c.MQTT.Web.HTTP}
}

// pluginListener returns the listener of a plugin for which no port is configured. host is the configured host, if there is one.
func (c *Config) pluginListener(host string, usualPort uint16) Listener {
	if !c.Private {
		return Listener{Host: host, Port: usualPort}
	}
	port := c.pluginPorts[usualPort]
	return Listener{Host: cmp.Or(host, loopback), Port: port, AnyPort: port == 0}
}

// WithFreePorts returns a copy of the configuration in which each listener that asks for any port has the one that choose has returned for
// the listener's host. A node calls it once, so that its ports stay the same while its listeners close and open again.
func (c *Config) WithFreePorts(choose func(host string) (uint16, error)) (*Config, error) {
	chosen := *c
	var faults error
	assign := func(at *Listener) {
		opens := at.AnyPort || at.Port != 0
		if c.Private && opens { // a setting with a port alone must not open a private node to the network
			at.Host = cmp.Or(at.Host, loopback)
		}
		if !at.AnyPort {
			return
		}
		port, err := choose(at.Host)
		at.Port, at.AnyPort = port, false
		faults = errors.Join(faults, err)
	}
	assign(&chosen.Internode.Listen)
	for _, h := range chosen.httpServers() {
		assign(&h.TCP)
		assign(&h.SSL)
	}
	lists := []*[]Listener{&chosen.Listeners, &chosen.SSLListeners}
	chosen.pluginPorts = map[uint16]uint16{}
	for _, f := range families() {
		s := f.of(&chosen)
		lists = append(lists, &s.Listeners, &s.SSLListeners)
		// Plugins can be enabled while the node runs, so even a disabled one gets its port now.
		for usual, host := range map[uint16]string{f.port: "", f.webPort: s.Web.TCP.Host} {
			at := c.pluginListener(host, usual)
			assign(&at)
			chosen.pluginPorts[usual] = at.Port
		}
	}
	for _, list := range lists {
		*list = slices.Clone(*list)
		for i := range *list {
			assign(&(*list)[i])
		}
	}
	return &chosen, faults
}

// overlap says whether two hosts of listeners have an address in common.
func overlap(a, b string) bool {
	everywhere := func(host string) bool {
		address, err := netip.ParseAddr(host)
		return host == "" || err == nil && address.IsUnspecified()
	}
	numeric := strings.NewReplacer("localhost", "127.0.0.1", "::ffff:", "").Replace
	return numeric(a) == numeric(b) || everywhere(a) || everywhere(b)
}
