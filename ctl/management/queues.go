package management

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// queue is a queue as the API returns it. Fields that describe RabbitMQ's storage and runtime are present as zeros if clients read them.
type queue struct {
	info.Queue
	Type                      string    `json:"type"`
	Policy                    *string   `json:"policy"`
	OperatorPolicy            *string   `json:"operator_policy"`
	EffectivePolicyDefinition info.JSON `json:"effective_policy_definition"`
	Mirrors                   []string  `json:"slave_nodes,omitzero"`
	InSync                    []string  `json:"synchronised_slave_nodes,omitzero"`
	Recoverable               []string  `json:"recoverable_slaves"`
	Leader                    string    `json:"leader,omitzero"` // Leader, Members and Online are set only for quorum queues and streams
	Members                   []string  `json:"members,omitzero"`
	Online                    []string  `json:"online,omitzero"`
	ExclusiveConsumerTag      *string   `json:"exclusive_consumer_tag"`
	SingleActiveConsumerTag   *string   `json:"single_active_consumer_tag"`
	HeadMessageTimestamp      *int64    `json:"head_message_timestamp"`
	OldestMessageAge          *int64    `json:"oldest_message_age,omitempty"`
	ConsumerUtilisation       float64   `json:"consumer_utilisation"`
	erlangProcessStats
	lengthRates
	*counts
	FiguresKnown    bool `json:"warren_figures_known"`
	NeedsNoConsumer bool `json:"warren_needs_no_consumer,omitempty"`
	// Findings are the queue's problems according to "warren doctor". A list includes them only if ?columns= names them. They are nil if
	// unknown.
	Findings []admin.QueueFinding `json:"warren_findings,omitzero"`
	// Severity ranks the worst of the findings, so that a list can be sorted by it. It is set together with Findings.
	Severity severity `json:"warren_severity,omitzero"`

	IdleSince    *string        `json:"idle_since,omitempty"`
	Owner        any            `json:"owner_pid_details,omitempty"`
	MessageStats *info.Messages `json:"message_stats,omitempty"`
	// The fields below are set only in the response about a single queue.
	ConsumerDetails []consumer `json:"consumer_details,omitzero"`
	Incoming        any        `json:"incoming,omitempty"`
	Deliveries      any        `json:"deliveries,omitempty"`
}

// counts holds a queue's message counts, which shadow those of the embedded info.Queue. As in RabbitMQ, they are absent while the queue's
// master does not answer.
type counts struct {
	Total               uint64  `json:"messages"`
	Ready               uint64  `json:"messages_ready"`
	Unacknowledged      uint64  `json:"messages_unacknowledged"`
	Persistent          uint64  `json:"messages_persistent"`
	InRAM               uint64  `json:"messages_ram"`
	ReadyInRAM          uint64  `json:"messages_ready_ram"`
	UnacknowledgedInRAM uint64  `json:"messages_unacknowledged_ram"`
	PagedOut            uint64  `json:"messages_paged_out"`
	DeadLetters         uint64  `json:"messages_dlx"`
	Delayed             uint64  `json:"messages_delayed"`
	GroupCount          int     `json:"groups"`
	BlockedGroups       int     `json:"groups_blocked"`
	BlockedMessages     int     `json:"messages_blocked"`
	LostCount           uint64  `json:"messages_lost"`
	DoubtedCount        uint64  `json:"messages_in_doubt"`
	Bytes               uint64  `json:"message_bytes"`
	BytesReady          uint64  `json:"message_bytes_ready"`
	BytesUnacknowledged uint64  `json:"message_bytes_unacknowledged"`
	BytesPersistent     uint64  `json:"message_bytes_persistent"`
	BytesInRAM          uint64  `json:"message_bytes_ram"`
	BytesPagedOut       uint64  `json:"message_bytes_paged_out"`
	BytesFootprint      uint64  `json:"message_bytes_footprint"`
	ConsumerCount       uint64  `json:"consumers"`
	BackingQueueStatus  storage `json:"backing_queue_status"`
}

// countsOf converts a queue's statistics. It returns nil if the master has not answered.
func countsOf(f *info.Figures) *counts {
	if !f.Known {
		return nil
	}
	readyInRAM := min(f.MessagesReady, f.MessagesRAM)
	return &counts{
		Total: f.Messages, Ready: f.MessagesReady, Unacknowledged: f.MessagesUnacknowledged, Persistent: f.MessagesPersistent,
		InRAM: f.MessagesRAM, ReadyInRAM: readyInRAM, UnacknowledgedInRAM: f.MessagesRAM - readyInRAM,
		PagedOut: f.Messages - min(f.Messages, f.MessagesRAM), DeadLetters: f.MessagesDLX, LostCount: f.KnownLost(), DoubtedCount: f.InDoubt,
		Bytes: f.MessageBytes, BytesReady: f.MessageBytesReady, BytesUnacknowledged: f.MessageBytesUnacknowledged,
		BytesPersistent: f.MessageBytesPersistent, BytesInRAM: f.MessageBytesRAM,
		BytesPagedOut: f.MessageBytes - min(f.MessageBytes, f.MessageBytesRAM), ConsumerCount: f.Consumers,
		GroupCount: f.GroupCounts().Keys, BlockedGroups: f.GroupCounts().BlockedKeys, BlockedMessages: f.GroupCounts().Waiting(),
		Delayed: f.MessagesDelayed, BytesFootprint: f.Footprint, BackingQueueStatus: storage{Length: f.MessagesReady, Mode: "default", Version: 1},
	}
}

// storage is RabbitMQ's backing_queue_status. Only the length varies.
type storage struct {
	Length  uint64 `json:"len"`
	Mode    string `json:"mode"`
	Version int    `json:"version"`
}

func describeQueue(q info.Queue) queue {
	out := queue{
		Queue: q, Type: q.TypeName(), Policy: orNull(q.Policy), OperatorPolicy: orNull(q.OperatorPolicy), EffectivePolicyDefinition: q.EffectivePolicy,
		ExclusiveConsumerTag: orNull(q.ExclusiveConsumerTag), SingleActiveConsumerTag: orNull(q.SingleActiveConsumerTag),
		counts: countsOf(&q.Figures), FiguresKnown: q.Known, MessageStats: messageStatsOrNil(q.MessageStats),
	}
	out.NeedsNoConsumer = q.Consumers == 0 && needsNoConsumer(q)
	if out.EffectivePolicyDefinition == "" {
		out.EffectivePolicyDefinition = "{}"
	}
	out.add(q.MessageStats)
	out.IdleSince = idleSince(q.MessageStats)
	out.ConsumerUtilisation = q.ConsumerCapacity
	if age, known := q.Age(); known {
		out.OldestMessageAge = &age
	}
	if q.HeadTimestamp != 0 {
		out.HeadMessageTimestamp = new(q.HeadTimestamp)
	}
	if q.Mirrored && q.State != "down" {
		out.Mirrors, out.InSync, out.Recoverable = nodesOf(q.Mirrors), nodesOf(q.InSync), nodesOf(q.InSync)
	}
	if len(q.Replicas) > 0 {
		out.Leader, out.Members, out.Online = q.Node, q.Replicas, q.Online()
	}
	return out
}

// subject identifies the queue's time series.
func (q *queue) subject() subject {
	return subject{kind: admin.SeriesQueue, vhost: q.VHost, names: []string{q.Name}}
}

// orNull returns nil for an empty text, so that it encodes as null.
func orNull(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func nodesOf(all []info.PID) []string {
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.Node
	}
	return names
}

// queueMetadataFields returns the fields that come from the metadata, without asking a queue's master. A list sorted by one of them needs
// statistics only for the rows that it returns.
func queueMetadataFields() []string {
	return []string{
		"name", "vhost", "node", "durable", "auto_delete", "exclusive", "arguments", "policy", "operator_policy", "effective_policy_definition",
		"slave_nodes", "synchronised_slave_nodes", "recoverable_slaves", "type", "leader", "members", "online",
	}
}

// listQueues lists the visible queues. Statistics must be fetched from each queue's master, so it fetches them for all queues only if the
// query needs that, and otherwise just for the returned rows.
func (r *request) listQueues() (any, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	// known names the fields that need no statistics, sample adds the rows' time series, and extend fills in the findings if the request
	// names that column.
	l := list[*queue]{ // pointers, because a row of more than a kilobyte is too large to copy while the list grows and is sorted
		name: func(q **queue) string { return (*q).Name }, known: queueMetadataFields(),
		sample: sampleRows(r, func(q **queue) subject { return (*q).subject() }),
		extend: r.addFindings, extension: "warren_findings",
	}
	if r.brief { // statistics are omitted, and the state "syncing" is not worth asking every master for
		l.known = append(l.known, "state")
	}
	query := r.URL.Query()
	if r.queryIsTrue("warren_with_findings") {
		l.keep = func(q **queue) bool { return (*q).Severity != severityNone }
	}
	examinesAll := l.keep != nil || query.Get("sort") == "warren_severity"
	pagedByName := query.Get("page") != "" && cmp.Or(query.Get("sort"), "name") == "name"
	if pagedByName && !examinesAll && l.showsExpensiveFields(splitColumns(query.Get("columns"))) {
		return queuePage{r, l}, nil
	}
	figures := examinesAll || l.needsAllRowsComplete(query)
	err := r.eachQueue(r.Context(), r.vhosts(), figures, func(q info.Queue) error {
		l.all = append(l.all, new(describeQueue(q)))
		return nil
	})
	if figures {
		slices.SortFunc(l.all, func(a, b *queue) int {
			return cmp.Or(strings.Compare(a.VHost, b.VHost), strings.Compare(a.Name, b.Name))
		})
	} else {
		l.complete = r.fillQueueFigures
	}
	if err == nil && examinesAll {
		l.extend, err = nil, r.addFindings(l.all)
	}
	return l, err
}

// queuePage is a page of queues sorted by name. It paginates the names first, so that only the queues on the page are described.
type queuePage struct {
	r    *request
	rows list[*queue]
}

// answer implements queryShaped.
func (p queuePage) answer(ctx context.Context, q url.Values) (any, error) {
	type named struct {
		VHost string `json:"vhost"`
		Name  string `json:"name"`
	}
	names := list[named]{name: func(n *named) string { return n.Name }}
	if err := admin.ListQueueNames.Each(ctx, p.r.node(), p.r.vhosts(), func(n admin.QueueName) error {
		names.all = append(names.all, named(n))
		return nil
	}); err != nil {
		return nil, err
	}
	chosen, out, err := names.selectRows(ctx, q)
	if err != nil {
		return nil, err
	}
	rows := make([]*queue, len(chosen))
	for i, n := range chosen {
		rows[i] = new(describeQueue(info.Queue{VHost: n.VHost, Name: n.Name})) // remains if the queue has been deleted meanwhile
	}
	if err := p.r.fillQueueFigures(rows); err != nil {
		return nil, err
	}
	out.Items, err = p.rows.items(rows, splitColumns(q.Get("columns")))
	return *out, err
}

// eachQueue calls row for each queue of the virtual hosts. Without figures, the queues come in the order of their names. With figures, they
// come with statistics as their masters answer; a queue whose master does not answer has none.
func (r *request) eachQueue(ctx context.Context, vhosts []string, figures bool, row func(info.Queue) error) error {
	if len(vhosts) == 0 {
		return nil
	}
	return allowPartial(admin.ListQueues.Each(ctx, r.node(), admin.QueueQuery{VHost: vhosts[0], MoreVHosts: vhosts[1:], Figures: figures}, row))
}

// fillQueueFigures fills in the figures of queues. A queue whose master does not answer gets none.
func (r *request) fillQueueFigures(all []*queue) error {
	names := make([]admin.QueueName, len(all))
	at := make(map[admin.QueueName]int, len(all))
	for i, q := range all {
		names[i] = admin.QueueName{VHost: q.VHost, Name: q.Name}
		at[names[i]] = i
	}
	return allowPartial(admin.DescribeQueues.Each(r.Context(), r.node(), names, func(q info.Queue) error {
		*all[at[admin.QueueName{VHost: q.VHost, Name: q.Name}]] = describeQueue(q)
		return nil
	}))
}

// findQueue returns the queue of the path, with its figures.
func (r *request) findQueue(ctx context.Context) (q info.Queue, ok bool, err error) {
	name := admin.QueueName{VHost: r.path["vhost"], Name: r.path["name"]}
	err = admin.DescribeQueues.Each(ctx, r.node(), []admin.QueueName{name}, func(found info.Queue) error {
		q, ok = found, true
		return nil
	})
	return q, ok, allowPartial(err)
}

func (r *request) getQueue() (any, error) {
	q, ok, err := r.findQueue(r.Context())
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, notFound()
	}
	out := describeQueue(q)
	if r.brief {
		return out, nil
	}
	consumers, err := r.consumers(admin.ObjectName{VHost: q.VHost, Name: q.Name})
	if err != nil {
		return nil, err
	}
	out.ConsumerDetails = slices.DeleteFunc(consumers, func(c consumer) bool { return c.Queue.Name != q.Name })
	out.Incoming, out.Deliveries = []any{}, []any{}
	return r.withSamples(out, out.subject())
}

func (r *request) putQueue() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	var durable, autoDelete bool
	var args info.Arguments
	var node string
	if durable, err = b.flag("durable"); err == nil {
		autoDelete, err = b.flag("auto_delete")
	}
	if err == nil {
		err = b.read("arguments", &args)
	}
	if err == nil {
		node, err = b.text("node")
	}
	if err != nil {
		return nil, err
	}
	_, existed, err := r.findQueue(r.Context())
	if err == nil {
		err = r.checkPrecondition(existed, "queue", r.path["name"])
	}
	if err != nil {
		return nil, err
	}
	if node != "" && node != r.api.node.Name() && !existed {
		if err := r.declareAt(node); err != nil {
			return nil, err
		}
	}
	return changed(existed), r.change("declare_queue", func(ch *amqpclient.Channel) error {
		_, err := ch.QueueDeclare(door.QueueDeclare{Name: r.path["name"], Durable: durable, AutoDelete: autoDelete, Arguments: field.TableOf(args)})
		return err
	})
}

// declareAt makes the request's declaration count as made on another node, so that the queue's master is placed there.
func (r *request) declareAt(node string) error {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == node && n.Running() }) {
		return badRequest("Node %s could not be contacted", node)
	}
	r.homeNode = node
	return nil
}

// needQueue fails with 404 if the path's queue does not exist. AMQP's queue.delete would succeed for a missing queue.
func (r *request) needQueue() error {
	_, ok, err := r.findQueue(r.Context())
	if err == nil && !ok {
		err = notFound()
	}
	return err
}

func (r *request) deleteQueue() (any, error) {
	if err := r.needQueue(); err != nil {
		return nil, err
	}
	ifUnused, err := queryFlag(r.URL.Query(), "if-unused")
	if err != nil {
		return nil, err
	}
	ifEmpty, err := queryFlag(r.URL.Query(), "if-empty")
	if err != nil {
		return nil, err
	}
	cmd := &state.DeleteQueue{Vhost: r.path["vhost"], Name: r.path["name"]}
	denial := r.checkQueuePermission(rights.Configure, cmd.Name)
	return done, r.remove("delete_queue", cmd, denial, func(ch *amqpclient.Channel) error {
		return ch.QueueDelete(door.QueueDelete{Name: r.path["name"], IfUnused: ifUnused, IfEmpty: ifEmpty})
	})
}

func (r *request) purgeQueue() (any, error) {
	if err := r.needQueue(); err != nil {
		return nil, err
	}
	var report purged
	began := time.Now()
	err := r.change("purge_queue", func(ch *amqpclient.Channel) (err error) {
		report.Messages, err = ch.QueuePurge(r.path["name"])
		return err
	})
	if err != nil || !r.wantsReport() {
		return done, err
	}
	report.Kept = r.keptOfPurge(began, report.Messages)
	return report, nil
}
