package management

import (
	"cmp"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/series"
	"warren/dataplane/base/info"
)

// This file serves the HTTP API's connections, channels and consumers in the form of RabbitMQ's JSON. A listing passes its error through
// allowPartial, so that it shows the rows that have arrived even if some nodes do not answer, and reserves memory for each row with
// reserveRowMemory.

// connection is a client's connection.
type connection struct {
	info.Connection
	Name        string `json:"name"`
	Node        string `json:"node"`
	Type        string `json:"type"`
	Protocol    string `json:"protocol"`
	ContainerID string `json:"container_id,omitempty"`
	SSL         bool   `json:"ssl"`
	tlsFacts
	ProvidedName string `json:"user_provided_name,omitempty"` // the client's property connection_name
	ShownName    string `json:"warren_shown_name"`            // ProvidedName, or else Name; for ?sort=
	CreatedBy    string `json:"user_who_performed_action"`
	erlangProcessStats
	// Rates over the last few seconds. Until samples exist, they are averages since the connection was opened.
	ReceivedDetails details `json:"recv_oct_details"`
	SentDetails     details `json:"send_oct_details"`
}

// tlsFacts describes a connection's TLS session. Its fields are null without TLS.
type tlsFacts struct {
	Protocol     *string `json:"ssl_protocol"`
	KeyExchange  *string `json:"ssl_key_exchange"`
	Cipher       *string `json:"ssl_cipher"`
	Hash         *string `json:"ssl_hash"`
	PeerSubject  *string `json:"peer_cert_subject"`
	PeerIssuer   *string `json:"peer_cert_issuer"`
	PeerValidity *string `json:"peer_cert_validity"`
}

func describeConnection(c info.Connection) connection {
	out := connection{
		Connection: c, Name: c.Name(), Node: c.PID.Node, Type: "network", Protocol: c.ProtocolName(),
		ContainerID: c.Details.Get("container_id").Text,
		SSL:         c.TLS != nil, CreatedBy: c.User,
	}
	if seconds := time.Since(time.UnixMilli(c.ConnectedAt)).Seconds(); seconds > 0 {
		out.ReceivedDetails.Rate, out.SentDetails.Rate = float64(c.Received)/seconds, float64(c.Sent)/seconds
	}
	if t := c.TLS; t != nil {
		out.tlsFacts = tlsFacts{
			orNull(t.Protocol), orNull(t.KeyExchange), orNull(t.Cipher), orNull(t.Hash), orNull(t.PeerSubject), orNull(t.PeerIssuer), orNull(t.PeerValidity),
		}
	}
	for _, p := range c.Properties {
		if p.Name == "connection_name" {
			out.ProvidedName = p.Value.Text
		}
	}
	out.ShownName = cmp.Or(out.ProvidedName, out.Name)
	return out
}

// maySeeClientsOf reports whether the request may see a user's clients. The tag monitoring shows all clients; other users see only their
// own.
func (r *request) maySeeClientsOf(user string) bool {
	return user == r.user.Name || has(r.user.Tags, monitoring)
}

// connections returns the connections that the user may see and for which keep is true, sorted by name.
func (r *request) connections(keep func(info.Connection) bool) (all []connection, err error) {
	err = allowPartial(admin.ListConnections.Each(r.Context(), r.node(), admin.None{}, func(c info.Connection) error {
		if r.maySeeClientsOf(c.User) && keep(c) && !r.omitsLiveStream(c) {
			all = append(all, describeConnection(c))
			return r.reserveRowMemory()
		}
		return nil
	}))
	slices.SortFunc(all, func(a, b connection) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// listConnectionsThat responds with the connections for which keep is true. With ?match_provided_name=true, the name filter also matches
// the name that a client has given its connection.
func (r *request) listConnectionsThat(keep func(info.Connection) bool) (any, error) {
	provided, err := queryFlag(r.URL.Query(), "match_provided_name")
	if err != nil {
		return nil, err
	}
	var alias func(*connection) string
	if provided {
		alias = func(c *connection) string { return c.ProvidedName }
	}
	all, err := r.connections(keep)
	return list[connection]{
		all: all, name: func(c *connection) string { return c.Name }, alias: alias, sample: sampleRows(r, (*connection).subject),
		complete: r.fillRecentRates,
		known:    []string{"name", "user", "vhost", "node", "state", "channels", "user_provided_name", "warren_shown_name", "connected_at"},
	}, err
}

// fillRecentRates replaces the connections' lifetime average data rates with rates from their latest samples.
func (r *request) fillRecentRates(all []connection) error {
	const atOnce = 5000
	step := series.Tiers()[0].Step
	for part := range slices.Chunk(all, atOnce) {
		of, columns := make([][]subject, len(part)), make([]map[string][]series.Sample, len(part))
		for i := range part {
			of[i], columns[i] = []subject{part[i].subject()}, map[string][]series.Sample{}
		}
		if _, err := r.readSeries(sampleRange{2 * step, step}, []string{"data_rates"}, of, columns); err != nil {
			return err
		}
		for i := range part {
			part[i].ReceivedDetails.setRateFromSamples(columns[i]["recv_oct"])
			part[i].SentDetails.setRateFromSamples(columns[i]["send_oct"])
		}
	}
	return nil
}

// setRateFromSamples sets the rate from the samples of a counter, which are ordered newest first. It keeps the old rate if the counter was
// still zero in the oldest sample.
func (d *details) setRateFromSamples(samples []series.Sample) {
	if len(samples) > 1 && samples[len(samples)-1].Figures[0] > 0 {
		d.Rate = max(0, averageRate(samples))
	}
}

func (r *request) listConnections() (any, error) {
	return r.listConnectionsThat(func(info.Connection) bool { return true })
}

func (r *request) listVHostConnections() (any, error) {
	return r.listConnectionsThat(func(c info.Connection) bool { return c.VHost == r.path["vhost"] })
}

func (r *request) listUserConnections() (any, error) {
	return r.listConnectionsThat(func(c info.Connection) bool { return c.User == r.path["user"] })
}

func (r *request) findConnection() (connection, error) {
	all, err := r.connections(func(c info.Connection) bool { return c.Name() == r.path["name"] })
	if err == nil && len(all) == 0 {
		err = notFound()
	}
	if err != nil {
		return connection{}, err
	}
	err = r.fillRecentRates(all)
	return all[0], err
}

func (r *request) getConnection() (any, error) {
	c, err := r.findConnection()
	if err != nil {
		return nil, err
	}
	return r.withSamples(c, c.subject())
}

// subject identifies the connection's time series.
func (c *connection) subject() subject {
	return subject{kind: admin.SeriesConnection, names: []string{c.Name}}
}

func (c *channel) subject() subject {
	return subject{kind: admin.SeriesChannel, names: []string{c.Name}}
}

// closeReason returns the reason that is sent to the clients whose connections the request closes.
func (r *request) closeReason() string {
	return cmp.Or(r.Header.Get("X-Reason"), "Closed via management plugin")
}

// mayClose returns an error unless the request may close a user's connections. Only an administrator may close those of other users.
func (r *request) mayClose(user string) error {
	if user != r.user.Name && !has(r.user.Tags, administrator) {
		return unauthorised("Not administrator user")
	}
	return nil
}

func (r *request) closeConnection() (any, error) {
	c, err := r.findConnection()
	if err == nil {
		err = r.mayClose(c.User)
	}
	if err != nil {
		return nil, err
	}
	_, err = admin.CloseConnections.Ask(r.Context(), r.node(), admin.CloseQuery{PID: c.PID, Reason: r.closeReason()})
	return done, err
}

func (r *request) closeUserConnections() (any, error) {
	if err := r.mayClose(r.path["user"]); err != nil {
		return nil, err
	}
	if r.path["user"] == "" { // no user has an empty name, and the node would read it as "all users"
		return done, nil
	}
	_, err := admin.CloseConnections.Ask(r.Context(), r.node(), admin.CloseQuery{User: r.path["user"], Reason: r.closeReason()})
	return done, err
}

// channel is a channel of a connection.
type channel struct {
	info.Channel
	Name              string            `json:"name"`
	Node              string            `json:"node"`
	User              string            `json:"user"`
	VHost             string            `json:"vhost"`
	State             string            `json:"state"`
	CreatedBy         string            `json:"user_who_performed_action"`
	ConnectionDetails connectionDetails `json:"connection_details"`
	ConnectionState   string            `json:"warren_connection_state,omitempty"`
	ClientName        string            `json:"warren_client_name,omitempty"` // the connection's user_provided_name, if ?columns= asks for it
	PendingRaft       int               `json:"pending_raft_commands"`
	erlangProcessStats
	MessageStats *info.Messages `json:"message_stats,omitempty"`
	IdleSince    *string        `json:"idle_since,omitempty"`
	// The fields below are set only in the response about a single channel.
	ConsumerDetails []consumer `json:"consumer_details,omitzero"`
	Publishes       any        `json:"publishes,omitempty"`
	Deliveries      any        `json:"deliveries,omitempty"`
}

type connectionDetails struct {
	Name     string `json:"name"`
	PeerHost string `json:"peer_host"`
	PeerPort uint16 `json:"peer_port"`
}

func describeChannel(c info.Channel) channel {
	return channel{
		Channel: c, Name: c.Name(), Node: c.PID.Node, User: c.Connection.User, VHost: c.Connection.VHost, State: "running", CreatedBy: c.Connection.User,
		ConnectionState:   c.Connection.State,
		ConnectionDetails: connectionDetails{c.Connection.Name(), c.Connection.PeerHost, c.Connection.PeerPort}, MessageStats: messageStatsOrNil(c.MessageStats), IdleSince: idleSince(c.MessageStats),
	}
}

// channels returns the channels that the user may see and for which keep is true, sorted by name.
func (r *request) channels(keep func(info.Channel) bool) (all []channel, err error) {
	err = allowPartial(admin.ListChannels.Each(r.Context(), r.node(), admin.None{}, func(c info.Channel) error {
		if r.maySeeClientsOf(c.Connection.User) && keep(c) {
			all = append(all, describeChannel(c))
			return r.reserveRowMemory()
		}
		return nil
	}))
	slices.SortFunc(all, func(a, b channel) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// listChannelsThat responds with the channels for which keep is true. With ?match_provided_name=true, the name filter also matches the
// name that a client has given its connection.
func (r *request) listChannelsThat(keep func(info.Channel) bool) (any, error) {
	provided, err := queryFlag(r.URL.Query(), "match_provided_name")
	if err != nil {
		return nil, err
	}
	all, err := r.channels(keep)
	out := list[channel]{
		all: all, name: func(c *channel) string { return c.Name }, sample: sampleRows(r, (*channel).subject),
		extend: r.addClientNames, extension: "warren_client_name",
	}
	if provided && err == nil {
		out.alias, out.extend = func(c *channel) string { return c.ClientName }, nil
		err = r.addClientNames(all)
	}
	return out, err
}

// addClientNames gives each channel the name that its client has given to the connection.
func (r *request) addClientNames(all []channel) error {
	byConnection := map[info.PID][]*channel{}
	for i := range all {
		byConnection[all[i].Connection.PID] = append(byConnection[all[i].Connection.PID], &all[i])
	}
	return allowPartial(admin.ListConnections.Each(r.Context(), r.node(), admin.None{}, func(c info.Connection) error {
		for _, ch := range byConnection[c.PID] {
			ch.ClientName = describeConnection(c).ProvidedName
		}
		return nil
	}))
}

func (r *request) listChannels() (any, error) {
	return r.listChannelsThat(func(info.Channel) bool { return true })
}

func (r *request) listVHostChannels() (any, error) {
	return r.listChannelsThat(func(c info.Channel) bool { return c.Connection.VHost == r.path["vhost"] })
}

func (r *request) listConnectionChannels() (any, error) {
	if _, err := r.findConnection(); err != nil {
		return nil, err
	}
	return r.listChannelsThat(func(c info.Channel) bool { return c.Connection.Name() == r.path["name"] })
}

func (r *request) getChannel() (any, error) {
	all, err := r.channels(func(c info.Channel) bool { return c.Name() == r.path["name"] })
	if err == nil && len(all) == 0 {
		err = notFound()
	}
	if err != nil {
		return nil, err
	}
	out := all[0]
	consumers, err := r.consumersOf(out.VHost)
	if err != nil {
		return nil, err
	}
	out.ConsumerDetails = slices.DeleteFunc(consumers, func(c consumer) bool { return c.Channel != out.PID })
	out.Publishes, out.Deliveries = []any{}, []any{}
	return r.withSamples(out, out.subject())
}

// consumer is a consumer of a queue.
type consumer struct {
	info.Consumer
	holding
	Active         bool           `json:"active"`
	Activity       string         `json:"activity_status"`
	Queue          queueID        `json:"queue"`
	ChannelDetails channelDetails `json:"channel_details"`
	Timeout        int64          `json:"consumer_timeout"` // ms
}

// holding describes a consumer's unacknowledged messages. It is info.UnackedStats with null for unknown values.
type holding struct {
	Unacknowledged *int64   `json:"messages_unacknowledged"`
	Age            *int64   `json:"oldest_unacknowledged_age"`
	AgeAtLeast     bool     `json:"oldest_unacknowledged_age_at_least,omitempty"`
	AckRate        *float64 `json:"ack_rate"`
}

func holdingOf(h *info.UnackedStats) holding {
	if h == nil {
		return holding{}
	}
	return holding{&h.Messages, &h.Age, h.AgeAtLeast, &h.AckRate}
}

type queueID struct {
	Name  string `json:"name"`
	VHost string `json:"vhost"`
}

type channelDetails struct {
	Name           string `json:"name"`
	Number         uint16 `json:"number"`
	User           string `json:"user"`
	Node           string `json:"node"`
	ConnectionName string `json:"connection_name"`
	PeerHost       string `json:"peer_host"`
	PeerPort       uint16 `json:"peer_port"`
}

// consumersOf returns the consumers of a virtual host, in the order of their queues.
func (r *request) consumersOf(vhost string) ([]consumer, error) {
	return r.consumers(admin.ObjectName{VHost: vhost})
}

// consumers returns the consumers of a virtual host or of one queue, each with the details of its channel.
func (r *request) consumers(of admin.ObjectName) (all []consumer, err error) {
	all = []consumer{}
	channels := map[info.PID]info.Channel{}
	err = allowPartial(admin.ListChannels.Each(r.Context(), r.node(), admin.None{}, func(c info.Channel) error {
		if c.Consumers > 0 {
			channels[c.PID] = c
			return r.reserveRowMemory()
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	err = allowPartial(admin.ListConsumers.Each(r.Context(), r.node(), of, func(c info.Consumer) error {
		ch := channels[c.Channel] // zero if the channel was opened after the channels were listed
		all = append(all, consumer{
			Consumer: c, Active: c.Activity != info.ActivityWaiting, Activity: c.Activity, Queue: queueID{c.Queue, c.VHost},
			Timeout: r.api.cfg.ConsumerTimeout.Milliseconds(), holding: holdingOf(c.Held),
			ChannelDetails: channelDetails{
				ch.Name(), ch.Number, ch.Connection.User, c.Channel.Node, ch.Connection.Name(), ch.Connection.PeerHost, ch.Connection.PeerPort,
			},
		})
		return r.reserveRowMemory()
	}))
	slices.SortFunc(all, func(a, b consumer) int {
		return cmp.Or(cmp.Compare(a.Queue.Name, b.Queue.Name), cmp.Compare(a.Tag, b.Tag))
	})
	return all, err
}

func (r *request) listConsumers() (any, error) {
	if err := r.loadMonitoredVHosts(); err != nil {
		return nil, err
	}
	var all []consumer
	for _, vhost := range r.vhosts() {
		some, err := r.consumersOf(vhost)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(some, func(c consumer) bool { return !r.maySeeClientsOf(c.ChannelDetails.User) })...)
	}
	return list[consumer]{all: all}, nil
}
