package config

import (
	"errors"
	"fmt"
	"net/netip"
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

// overlap says whether two hosts of listeners have an address in common.
func overlap(a, b string) bool {
	everywhere := func(host string) bool {
		address, err := netip.ParseAddr(host)
		return host == "" || err == nil && address.IsUnspecified()
	}
	numeric := strings.NewReplacer("localhost", "127.0.0.1", "::ffff:", "").Replace
	return numeric(a) == numeric(b) || everywhere(a) || everywhere(b)
}
