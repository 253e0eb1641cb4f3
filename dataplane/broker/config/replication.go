package config

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
)

// DefaultMaxQueues is how many queues a cluster may have unless cluster_queue_limit says otherwise.
const DefaultMaxQueues = 120_000

// Replication limits the number of queues in the cluster, and says how the cluster manages their copies. The zero value has the defaults.
type Replication struct {
	// QueueLimit is the most queues that the cluster may have. It applies while this node leads the metadata. 0: DefaultMaxQueues;
	// negative: no limit.
	QueueLimit int
	// KeepSlowMirrors makes masters on this node wait for a silent or slow mirror, even if their queue could go on without it.
	KeepSlowMirrors bool
	// DirectLinksOnly is set if this node's links are never routed through another node, and it relays none for other nodes.
	DirectLinksOnly bool
	// Zone is this node's failure zone, whose nodes may fail together; "": none.
	Zone string
	// AutoRebalance makes this node spread masters and copies over the nodes while it leads the metadata.
	AutoRebalance bool
}

// MaxQueues is how many queues the cluster may have; 0: any number.
func (r Replication) MaxQueues() int { return max(cmp.Or(r.QueueLimit, DefaultMaxQueues), 0) }

func replicationKeys() []key {
	of := func(c *Config) *Replication { return &c.Replication }
	return []key{
		value("cluster_queue_limit", func(c *Config) *int { return &of(c).QueueLimit }, form[int]{parseQueueLimit, queueLimitText}),
		value("warren.direct_links_only", func(c *Config) *bool { return &of(c).DirectLinksOnly }, flag()),
		value("warren.keep_slow_mirrors", func(c *Config) *bool { return &of(c).KeepSlowMirrors }, flag()),
		value("node_tags.zone", func(c *Config) *string { return &of(c).Zone }, form[string]{parseZone, given[string]}),
		value("warren.auto_rebalance", func(c *Config) *bool { return &of(c).AutoRebalance }, flag()),
	}
}

func parseQueueLimit(s string) (int, error) {
	switch s {
	case "infinity":
		return -1, nil
	case "0":
		return 0, errors.New(`0 would refuse all queues; "infinity" sets no limit`)
	}
	n, err := parseUint(s, 1, 1<<30)
	if n == DefaultMaxQueues {
		n = 0
	}
	return int(n), err
}

func queueLimitText(n int) (string, bool) {
	if n < 0 {
		return "infinity", true
	}
	return always(cmp.Or(n, DefaultMaxQueues))
}

// zoneName matches the values that Kubernetes allows for a label.
var zoneName = regexp.MustCompile(`^([A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?)?$`)

// parseZone parses a zone's name. A blank value means no zone; the Helm chart sets that in a pod without the label.
func parseZone(s string) (string, error) {
	s = strings.TrimSpace(s)
	if !zoneName.MatchString(s) {
		return "", errors.New("a zone has at most 63 letters, digits, dots, hyphens and underscores, and begins and ends with a letter or a digit")
	}
	return s, nil
}
