package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// finish runs after all lines are read. It sorts the numbered lists, and makes the checks that involve several keys. Warnings and errors
// cite p.place, a line of a file, so a check sets the place of the entry at fault, and clears the place afterwards.
func (p *parser) finish() {
	p.clearPlace()
	p.finishListeners()
	p.finishPeers()
	p.checkInternodeTLS()
	p.finishCertificates()
	p.finishSSL()
	p.finishHTTP()
	p.finishSTOMP()
	p.finishMQTT()
	p.finishLog()
	p.finishAuth()
	p.finishLoopback()
	p.finishDefinitions()
	p.finishFurtherVHosts()
	p.warnOfUnusedLists()
	p.finishRestrictions()
	p.c.MemoryLimit.Total, p.c.DiskFree.Total = p.c.MemoryTotal, p.c.MemoryTotal
	p.finishTiming()
	p.downgradeUnusedFaults()
}

// finishTiming applies the defaults of warren.fast_failover, and checks that heartbeats are frequent enough for the timeouts.
func (p *parser) finishTiming() {
	t := &p.c.Timing
	if t.FastFailover {
		t.HeartbeatInterval = cmp.Or(p.timingGiven.HeartbeatInterval, fastHeartbeat)
		t.Lease = cmp.Or(p.timingGiven.Lease, fastSilence)
		t.UnreachableAfter = cmp.Or(p.timingGiven.UnreachableAfter, fastSilence)
	}
	if t.Lease < 2*t.HeartbeatInterval {
		p.fail(fmt.Errorf("warren.lease (%v) must be at least twice warren.heartbeat_interval (%v): heartbeats renew leases",
			t.Lease, t.HeartbeatInterval))
	}
	if t.UnreachableAfter < 2*t.HeartbeatInterval {
		p.fail(fmt.Errorf("warren.unreachable_after (%v) must be at least twice warren.heartbeat_interval (%v)",
			t.UnreachableAfter, t.HeartbeatInterval))
	}
}

func (p *parser) finishListeners() {
	if p.noListeners {
		p.c.Listeners = nil
		p.warnSwitchedOff("listeners.tcp", p.listeners)
	} else if len(p.listeners) > 0 {
		p.c.Listeners = p.finishListenerList("listeners.tcp", p.listeners)
	}
	if p.noSSL {
		p.warnSwitchedOff("listeners.ssl", p.sslListeners)
	} else {
		p.c.SSLListeners = p.finishListenerList("listeners.ssl", p.sslListeners, p.c.Listeners...)
	}
}

// warnSwitchedOff warns of listeners that are not opened because their group is set to "none", which wins wherever it appears.
func (p *parser) warnSwitchedOff(group string, list []entry[Listener]) {
	for _, e := range list {
		p.place = e.place
		p.warn("%[1]s.%[2]s has no effect: %[1]s is set to none", group, clip(e.name))
	}
	p.clearPlace()
}

// finishListenerList sorts a group's listeners, and refuses one that occurs twice or is among taken.
func (p *parser) finishListenerList(group string, list []entry[Listener], taken ...Listener) (all []Listener) {
	sortEntries(list)
	for _, e := range list {
		repeated := slices.Contains(all, e.value) || slices.Contains(taken, e.value)
		if repeated && !e.value.AnyPort {
			p.place = e.place
			p.fail(fmt.Errorf("%s.%s: %s already has a listener", group, e.name, e.value.Address()))
		}
		all = append(all, e.value)
	}
	p.clearPlace()
	return all
}

// finishPeers builds Config.Peers from the listed or discovered nodes and their addresses. It refuses an address without a node, and a node
// that is listed twice.
func (p *parser) finishPeers() {
	p.finishDiscovery()
	sortEntries(p.peers)
	known := make(map[string]int, len(p.peers))
	for i, e := range p.peers {
		_, host, _ := strings.Cut(e.value, "@")
		p.c.Peers = append(p.c.Peers, Peer{Node: e.value, Address: net.JoinHostPort(host, strconv.Itoa(DefaultInternodePort))})
		known[e.name] = i
	}
	for _, e := range p.addresses {
		i, ok := known[e.name]
		if !ok {
			p.place = e.place
			p.fail(fmt.Errorf("warren.cluster_formation.address.%s: there is no cluster_formation.classic_config.nodes.%s", e.name, e.name))
			continue
		}
		p.c.Peers[i].Address = e.value
	}
	p.clearPlace()
	for i, peer := range p.c.Peers {
		for _, other := range p.c.Peers[:i] {
			if other.Node == peer.Node {
				p.place = p.peers[i].place
				p.fail(fmt.Errorf("cluster_formation.classic_config.nodes.%s: %s is listed twice", p.peers[i].name, peer.Node))
			}
		}
	}
	p.clearPlace()
}

func (p *parser) checkInternodeTLS() {
	if t := p.c.Internode.TLS; t.On() && (t.CACertFile == "" || t.CertFile == "" || t.KeyFile == "") {
		p.fail(errors.New("warren.internode.tls.cacertfile, .certfile and .keyfile must be set together"))
	}
}
