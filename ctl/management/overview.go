package management

import (
	"context"
	"encoding/json"
	"runtime"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door/mqtt"
	"warren/metadata/state"
)

// overview is the response of GET /api/overview. It always includes message_stats, queue_totals and object_totals, because some clients
// fail without them.
type overview struct {
	ManagementVersion string           `json:"management_version"`
	RatesMode         string           `json:"rates_mode"`
	Retention         map[string][]int `json:"sample_retention_policies"`
	ExchangeTypes     []feature        `json:"exchange_types"`
	ProductVersion    string           `json:"product_version"`
	ProductName       string           `json:"product_name"`
	RabbitMQVersion   string           `json:"rabbitmq_version"`
	ClusterName       string           `json:"cluster_name"`
	ErlangVersion     string           `json:"erlang_version"`
	ErlangFullVersion string           `json:"erlang_full_version"`
	SupportStatus     string           `json:"release_series_support_status"`
	DisableStats      bool             `json:"disable_stats"`
	QueueTotalsOn     bool             `json:"enable_queue_totals"`
	MessageStats      info.Totals      `json:"message_stats"`
	ChurnRates        info.Churn       `json:"churn_rates"`
	QueueTotals       queueTotals      `json:"queue_totals"`
	ObjectTotals      objectTotals     `json:"object_totals"`
	EventQueue        int              `json:"statistics_db_event_queue"`
	Node              string           `json:"node"`
	Listeners         []listener       `json:"listeners"`
	Contexts          []webContext     `json:"contexts"`
	Version           string           `json:"warren_version"`
	Alarms            []info.Alarm     `json:"warren_alarms"`
	// Refusing lists the virtual hosts that Warren is taking over from a RabbitMQ cluster, and whose clients this node refuses because it
	// cannot pass them through to that cluster.
	Refusing      []string `json:"warren_refusing_vhosts,omitempty"`
	LastBackup    int64    `json:"warren_last_backup"`           // in Unix seconds; 0: never
	StandbyAge    float64  `json:"warren_standby_age,omitempty"` // in seconds
	Doubt         string   `json:"warren_doubt"`                 // a warning if this node's view of the cluster is incomplete; see admin.ClusterVisibility
	UnknownQueues int      `json:"warren_unknown_queues"`        // queues missing from the totals, because their masters did not answer
	Unconsumed    int      `json:"warren_unconsumed_queues"`     // queues with ready messages but no consumer
}

type queueTotals struct {
	Messages               uint64 `json:"messages"`
	MessagesReady          uint64 `json:"messages_ready"`
	MessagesUnacknowledged uint64 `json:"messages_unacknowledged"`
	MessagesDelayed        uint64 `json:"messages_delayed"`
	lengthRates
}

func (t *queueTotals) count(q info.Queue) {
	t.Messages += q.Messages
	t.MessagesReady += q.MessagesReady
	t.MessagesUnacknowledged += q.MessagesUnacknowledged
	t.MessagesDelayed += q.MessagesDelayed
	t.add(q.MessageStats)
}

type objectTotals struct {
	Connections int `json:"connections"`
	Channels    int `json:"channels"`
	Exchanges   int `json:"exchanges"`
	Queues      int `json:"queues"`
	Consumers   int `json:"consumers"`
}

type listener struct {
	Node          string         `json:"node"`
	Protocol      string         `json:"protocol"`
	Address       string         `json:"ip_address"`
	Port          uint16         `json:"port"`
	SocketOptions map[string]any `json:"socket_opts"`
}

// version is the version of RabbitMQ that the node is compatible with, as AMQP clients are told.
func (a *API) version() string { return a.cfg.Version }

// overview handles GET /api/overview. It combines the cluster's status with the listeners and counters of all running nodes.
func (r *request) overview() (any, error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	o := overview{
		ManagementVersion: r.api.version(), RabbitMQVersion: r.api.version(), ProductVersion: r.api.version(), ProductName: "RabbitMQ",
		RatesMode: "basic", Retention: map[string][]int{"global": {600, 3600, 28800, 86400}, "basic": {600, 3600, 28800, 86400}, "detailed": {600}},
		ExchangeTypes: exchangeTypes(), ClusterName: cluster.ClusterName, ErlangVersion: strings.TrimPrefix(runtime.Version(), "go"),
		ErlangFullVersion: runtime.Version() + ", not Erlang", SupportStatus: "supported",
		Node: cluster.Node, Contexts: []webContext{}, Listeners: []listener{}, Alarms: append([]info.Alarm{}, cluster.Alarms...),
	}
	o.Doubt, o.Version = cluster.Knowledge.Warning(), r.api.cfg.ProductVersion
	o.DisableStats, o.QueueTotalsOn = r.queryIsTrue(withoutStatistics), r.queryIsTrue(withQueueTotals)
	statuses := r.api.statuses(r.Context(), cluster.Nodes)
	for _, n := range cluster.Nodes {
		for _, l := range statuses[n.Name].Listeners {
			o.Listeners = append(o.Listeners, listener{l.Node, l.Protocol, strings.Trim(l.Interface, "[]"), l.Port, map[string]any{}})
		}
		o.Contexts = append(o.Contexts, webContexts(statuses[n.Name].Listeners, n.Name)...)
	}
	if err := r.count(r.Context(), &o); err != nil {
		return nil, err
	}
	for _, n := range askRunning(r.Context(), r.api, cluster.Nodes, activityOf(admin.ActivityQuery{})) {
		o.LastBackup = max(o.LastBackup, n.LastBackup)
		if age := admin.OldestStandby(n.Standbys).Seconds(); age > 0 && (o.StandbyAge == 0 || age < o.StandbyAge) {
			o.StandbyAge = age // the lowest age counts: a higher one means that a node has missed the standby's report
		}
		(*info.Messages)(&o.ChurnRates).Add(n.Churn)
		for _, t := range n.Traffic {
			if !t.OfExchange && r.canSeeVHost(t.VHost) { // the counts of single exchanges are left out
				(*info.Messages)(&o.MessageStats).Add(t.Messages)
			}
		}
	}
	var vhosts, nodes []string
	for vhost := range r.visible {
		vhosts = append(vhosts, vhost)
	}
	for _, n := range cluster.Nodes {
		nodes = append(nodes, n.Name)
	}
	// withSamples adds the time series that the request asks for, of the visible virtual hosts and of the nodes.
	return r.withSamples(o, subject{kind: admin.SeriesVHost, names: vhosts}, subject{kind: admin.SeriesNode, names: nodes})
}

// widenMessageStatsColumns replaces columns that name a part of message_stats with all of message_stats, as RabbitMQ's overview does.
func widenMessageStatsColumns(columns [][]string) {
	for i, path := range columns {
		if path[0] == "message_stats" {
			columns[i] = path[:1]
		}
	}
}

// count fills in the totals of the objects that the user may see.
func (r *request) count(ctx context.Context, o *overview) error {
	if err := r.loadMonitoredVHosts(); err != nil {
		return err
	}
	o.Refusing = slices.DeleteFunc(r.refusedVHosts(), func(vhost string) bool { return !r.canSeeVHost(vhost) })
	all := has(r.user.Tags, monitoring)
	if err := r.countQueues(ctx, o); err != nil {
		return err
	}
	for vhost := range r.visible {
		exchanges, err := admin.ListExchanges.All(ctx, r.node(), admin.ObjectName{VHost: vhost})
		if err != nil {
			return err
		}
		o.ObjectTotals.Exchanges += len(exchanges)
	}
	return allowPartial(admin.ListConnections.Each(ctx, r.node(), admin.None{}, func(c info.Connection) error {
		// Only a monitoring user sees the connections of other users. The parameter warren_vhost narrows the count to the chosen virtual
		// host.
		visible, chosen := all || c.User == r.user.Name, r.canSeeVHost(c.VHost) || !r.URL.Query().Has("warren_vhost")
		if visible && chosen && !r.omitsLiveStream(c) {
			o.ObjectTotals.Connections++
			o.ObjectTotals.Channels += int(c.Channels)
		}
		return nil
	}))
}

// countQueues adds the queues to the totals. It asks their masters only if a requested column needs their statistics.
func (r *request) countQueues(ctx context.Context, o *overview) error {
	columns := splitColumns(r.URL.Query().Get("columns"))
	if len(columns) > 0 && !slices.ContainsFunc(columns, needsQueueStatistics) {
		names, err := admin.ListQueueNames.All(ctx, r.node(), r.vhosts())
		o.ObjectTotals.Queues = len(names)
		return err
	}
	return r.eachQueue(ctx, r.vhosts(), true, func(q info.Queue) error { // true: with statistics
		o.ObjectTotals.Queues++
		o.ObjectTotals.Consumers += int(q.Consumers)
		o.QueueTotals.count(q)
		if !q.Known {
			o.UnknownQueues++
		}
		if q.MessagesReady > 0 && q.Consumers == 0 && !needsNoConsumer(q) {
			o.Unconsumed++
		}
		return nil
	})
}

// needsNoConsumer reports whether it is normal for a queue to hold messages without a consumer. That is so for streams, the internal queues
// in which exchanges and MQTT tables keep messages, the queues of MQTT sessions, retry queues and dead-letter queues.
func needsNoConsumer(q info.Queue) bool {
	_, ofSession := mqtt.ClientOf(q.Name)
	switch {
	case q.Type == "stream" || state.IsHoldingQueue(q.Name) || ofSession:
		return true
	case q.ConsumerProgress != nil: // the same judgement as in "rabbitmqctl why"
		return q.ConsumerProgress.IsDelayQueue() || q.ConsumerProgress.IsParkingQueue() // a retry queue or a dead-letter queue
	}
	return deadLettersOnExpiry(q)
}

// deadLettersOnExpiry reports whether a queue dead-letters its messages when they expire, by the queue's time to live or by their own.
func deadLettersOnExpiry(q info.Queue) bool {
	var byPolicy map[string]json.RawMessage
	_ = json.Unmarshal([]byte(q.EffectivePolicy), &byPolicy) // empty without a policy
	has := func(key string) bool {
		return byPolicy[key] != nil || slices.ContainsFunc(q.Arguments, func(a info.Argument) bool { return a.Name == "x-"+key })
	}
	return has("dead-letter-exchange") && (has("message-ttl") || q.Discarded.Expired > 0)
}

// needsQueueStatistics says whether a column of the overview is a sum of the queues' figures.
func needsQueueStatistics(path []string) bool {
	if path[0] == "object_totals" {
		return len(path) == 1 || path[1] == "consumers"
	}
	return path[0] == "queue_totals" || path[0] == "warren_unconsumed_queues" || path[0] == "warren_unknown_queues"
}

// allowPartial ignores the timeout that ends a list if some nodes did not answer, so that the API responds with the rows that it has.
func allowPartial(err error) error {
	if admin.CodeOf(err) == admin.CodeTimeout {
		return nil
	}
	return err
}

func (r *request) whoAmI() (any, error) {
	return map[string]any{
		"name": r.user.Name, "tags": r.user.Tags, "is_internal_user": r.principal.IsInternal(),
		"login_session_timeout": r.api.cfg.SessionTimeout.Minutes(),
	}, nil
}
