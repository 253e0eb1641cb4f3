package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// setDiscovery sets how peers are found: from a list, or by numbered host names such as those of a Kubernetes StatefulSet.
func (p *parser) setDiscovery(_, value string) error {
	switch strings.TrimPrefix(value, "rabbit_peer_discovery_") {
	case "classic_config":
		p.numberedPeers = nil
		return nil
	case "dns", "k8s", "kubernetes":
		at := p.place // the current line, for the errors of finishDiscovery
		p.numberedPeers = &at
		return nil
	case "consul", "etcd", "aws":
		return fmt.Errorf("%q is not supported; replace the line by these, with the names of all your nodes:\n"+
			"    cluster_formation.peer_discovery_backend = classic_config\n"+
			"    cluster_formation.classic_config.nodes.1 = rabbit@host1\n"+
			"    cluster_formation.classic_config.nodes.2 = rabbit@host2\n"+
			"    cluster_formation.classic_config.nodes.3 = rabbit@host3", value)
	}
	return fmt.Errorf("%q is not supported; use classic_config, dns or k8s", clip(value))
}

// setSizeHint sets cluster_formation.target_cluster_size_hint, which is how many numbered peers there are.
func (p *parser) setSizeHint(_, value string) error {
	n, err := parseUint(value, 1, MaxPeer)
	if err == nil {
		p.sizeHint = int(n)
	}
	return err
}

// finishDiscovery adds the peers that have numbered names. It uses no DNS lookup, because all nodes must have the same list while the
// cluster forms, and a missing node must be noticed instead of left out. For the node rabbit@warren-1 and a size hint of 3, the peers are
// rabbit@warren-0, rabbit@warren-1 and rabbit@warren-2.
func (p *parser) finishDiscovery() {
	if p.numberedPeers == nil {
		return
	}
	p.place = *p.numberedPeers
	defer p.clearPlace()
	if p.node == "" { // the file is only being checked
		return
	}
	before, after, err := numberedName(p.node)
	if err != nil {
		p.fail(fmt.Errorf("cluster_formation.peer_discovery_backend: %w", err))
		return
	}
	var numbers []string
	for i := range p.sizeHint {
		numbers = append(numbers, strconv.Itoa(i))
	}
	if p.sizeHint == 0 {
		p.warn("cluster_formation.target_cluster_size_hint is not set: %[1]s0%[2]s forms the cluster alone and the others join it. "+
			"Set it to the number of nodes, or %[1]s0%[2]s forms a second cluster if it ever loses its disk", before, after)
		numbers = slices.Compact([]string{"0", strings.TrimSuffix(strings.TrimPrefix(p.node, before), after)}) // node 0 and this node
	}
	for _, name := range numbers {
		if err := add(&p.peers, entry[string]{name, p.place, before + name + after}); err != nil {
			p.fail(err)
			return
		}
	}
}

// numberedName splits the name of a node around the number of its host: rabbit@warren-2.nodes is "rabbit@warren-" and ".nodes".
func numberedName(node string) (before, after string, err error) {
	at := strings.IndexByte(node, '@') + 1
	host, domain, _ := strings.Cut(node[at:], ".")
	dash := strings.LastIndexByte(host, '-') + 1
	if _, err := strconv.ParseUint(host[dash:], 10, 31); err != nil || dash == 0 {
		return "", "", fmt.Errorf("the host of %s has no number (expected NAME-0, NAME-1, … as in a StatefulSet); list the nodes in "+
			"cluster_formation.classic_config instead", node)
	}
	if domain != "" {
		domain = "." + domain
	}
	return node[:at+dash], domain, nil
}
