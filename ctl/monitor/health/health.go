// Package health has the health checks: it judges what nodes report, so that rabbitmq-diagnostics, the HTTP API and the forecast give the
// same answer. Package probe makes and gathers the reports.
//
// A refusal is one reason why a node, or one of its ports, turns new clients away. A node's Knowledge (admin.ClusterVisibility) lists the
// peers that it cannot reach. The Knowledge is Stale while the node is out of touch with a majority; the node is then paused, and serves no
// clients. A forecast (package forecast) predicts what the stop of a node would cost. A login service is an external backend of
// auth_backends, such as LDAP.
package health

import (
	"context"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// Alarms returns the alarms of the node whose name is of, or of all nodes if of is empty. The Knowledge says how current the asked node's
// view is, and which nodes it could not reach.
func Alarms(ctx context.Context, node admin.Node, of string) ([]info.Alarm, admin.ClusterVisibility, error) {
	began := time.Now()
	short, err := admin.ShortOfDescriptors.All(ctx, node, admin.ObjectName{Name: of})
	if err != nil {
		return nil, admin.ClusterVisibility{}, err
	}
	c, err := admin.ClusterStatus.Ask(ctx, node, admin.None{}) // asked after the wait for the peers, so that it is current
	all := slices.DeleteFunc(c.Alarms, func(a info.Alarm) bool { return of != "" && a.Node != of })
	for i, a := range all {
		if slices.ContainsFunc(c.Nodes, func(n info.Node) bool { return n.Name == a.Node && n.Status == "down" }) {
			all[i].Text += " (as last heard; that node is down now)"
		}
	}
	k := c.Knowledge
	for _, n := range short {
		switch {
		case !n.Silent:
			all = append(all, info.Alarm{Node: n.Name, Text: "File descriptor limit alarm on node " + n.Name, Resource: info.ResourceDescriptors})
		case !k.IsUnreachable(n.Name):
			k.Unreachable = append(k.Unreachable, admin.UnreachableNode{Node: n.Name, For: time.Since(began)})
		}
	}
	return all, k, err
}

// protocolAliases are other names of the protocols of listeners.
var protocolAliases = map[string][]string{
	"amqp":             {"amqp09", "amqp091", "amqp0.9.1", "amqp0-9-1", "amqp0_9_1", "amqp_0_9_1", "amqp10", "amqp1.0"},
	"amqp/ssl":         {"amqps", "amqp091s"},
	"http":             {"http1", "http1.1", "http_api", "management", "management_ui", "ui"},
	"http/prometheus":  {"prometheus"},
	"https/prometheus": {"prometheus/ssl", "prometheus/tls"},
	"stomp":            {"stomp1.0", "stomp1.1", "stomp1.2", "stomp10", "stomp11", "stomp12"},
	"stomp/ssl":        {"stomps", "stomp/tls", "stomp+tls", "stomp+ssl"},
	"http/web-stomp":   {"web-stomp", "web_stomp"},
	"https/web-stomp":  {"web-stomp/tls", "web-stomp/ssl", "web-stomp+tls", "web-stomp+ssl", "web_stomp/tls", "web_stomp/ssl"},
	"mqtt":             {"mqtt3.1", "mqtt3.1.1", "mqtt5", "mqtt5.0", "mqtt31", "mqtt311", "mqtt50"},
	"mqtt/ssl":         {"mqtts", "mqtt/tls", "mqtt+tls", "mqtt+ssl"},
	"http/web-mqtt":    {"web-mqtt", "web_mqtt"},
	"https/web-mqtt":   {"web-mqtt/tls", "web-mqtt/ssl", "web-mqtt+tls", "web-mqtt+ssl", "web_mqtt/tls", "web_mqtt/ssl"},
	"clustering":       {"cli", "distribution"},
}

// Protocol returns the canonical name of a protocol, as listings show it, for any of its aliases.
func Protocol(typed string) string {
	typed = strings.ToLower(typed)
	for name, aliases := range protocolAliases {
		if slices.Contains(aliases, typed) {
			return name
		}
	}
	return typed
}

// ListensFor reports whether one of the listeners is for a protocol, and returns the protocols of all, sorted.
func ListensFor(listeners []info.Listener, protocol string) (ok bool, protocols []string) {
	protocols = []string{}
	for _, l := range listeners {
		protocols = append(protocols, l.Protocol)
	}
	slices.Sort(protocols)
	return slices.Contains(protocols, Protocol(protocol)), slices.Compact(protocols)
}

// ListensOn reports whether one of the listeners has a port.
func ListensOn(listeners []info.Listener, port uint64) bool {
	return slices.ContainsFunc(listeners, func(l info.Listener) bool { return uint64(l.Port) == port })
}

// MaxPeriod is how many units a check of certificates may look ahead.
const MaxPeriod = 10_000

// Deadline is the end of a period of days, weeks, months or years; ok is false for another unit.
func Deadline(now time.Time, count int, unit string) (until time.Time, ok bool) {
	until, ok = map[string]time.Time{
		"days": now.AddDate(0, 0, count), "weeks": now.AddDate(0, 0, 7*count), "months": now.AddDate(0, count, 0), "years": now.AddDate(count, 0, 0),
	}[unit]
	return until, ok
}

// ExpiringCertificates returns the certificates that expire by until. It includes those that cannot be used, because the expiry of the certificate that
// serves in their place is unknown.
func ExpiringCertificates(all []admin.Certificate, until time.Time) []admin.Certificate {
	return slices.DeleteFunc(slices.Clone(all), func(c admin.Certificate) bool { return c.NotAfter.After(until) && c.Fault == "" })
}

// CriticalQueue is a queue that forbids stopping a node, as RabbitMQ describes it.
type CriticalQueue struct {
	Name         string `json:"name"`
	ReadableName string `json:"readable_name"`
	Type         string `json:"type"`
	VirtualHost  string `json:"virtual_host"`
}

// StopVerdict says whether a node may stop.
type StopVerdict struct {
	admin.CriticalReport
	CriticalQueues []CriticalQueue
}

// IsSafe reports whether nothing forbids the stop.
func (v StopVerdict) IsSafe() bool { return len(v.Queues)+len(v.Cluster) == 0 }

// CheckStop asks a node what forbids stopping it. request is admin.CriticalQueues, which asks for the mirrored queues that would have no
// synchronised copy left, or admin.QuorumCritical, which asks for the quorum queues that would lose their majority. The only node of a
// cluster may always stop.
func CheckStop(ctx context.Context, node admin.Node, request admin.Query[admin.None, admin.CriticalReport]) (StopVerdict, error) {
	critical, err := request.Ask(ctx, node, admin.None{})
	if err != nil || critical.Alone {
		return StopVerdict{CriticalReport: admin.CriticalReport{Alone: critical.Alone}}, err
	}
	v := StopVerdict{CriticalReport: critical, CriticalQueues: []CriticalQueue{}}
	for i, q := range critical.Queues {
		// The types are named as RabbitMQ names them. A classic queue is "classic", except in the answer to QuorumCritical.
		kind := "classic"
		if i < len(critical.Types) && (request == admin.QuorumCritical || critical.Types[i] != kind) {
			kind = "rabbit_" + critical.Types[i] + "_queue"
		}
		v.CriticalQueues = append(v.CriticalQueues, CriticalQueue{q.Name, "queue '" + q.Name + "' in vhost '" + q.VHost + "'", kind, q.VHost})
	}
	return v, nil
}
