package clients

import (
	"net"
	"strconv"

	"warren/dataplane/info"
	"warren/dataplane/message/field"
)

// Nodes of the previous version know callLegacyList, with short names, in place of callList. Delete this file when clusters of
// that version can no longer be upgraded node by node.

const callLegacyList = "clients.list"

type legacyConnection struct {
	Node        string          `msgpack:"n"`
	Incarnation uint64          `msgpack:"i"`
	Number      uint64          `msgpack:"c"`
	User        string          `msgpack:"u"`
	Vhost       string          `msgpack:"v"`
	Remote      string          `msgpack:"r"` // host:port
	Local       string          `msgpack:"l"`
	State       string          `msgpack:"s"`
	Mechanism   string          `msgpack:"m"`
	FrameMax    uint32          `msgpack:"f"`
	ChannelMax  uint16          `msgpack:"cm"`
	Heartbeat   uint16          `msgpack:"h"`
	ConnectedAt int64           `msgpack:"at"`
	Properties  []byte          `msgpack:"p"` // AMQP table
	Count       uint64          `msgpack:"k"` // of channels
	TLS         *legacyTLS      `msgpack:"tls"`
	Received    uint64          `msgpack:"ro"`
	Reads       uint64          `msgpack:"rc"`
	Sent        uint64          `msgpack:"so"`
	Writes      uint64          `msgpack:"sc"`
	Pending     uint64          `msgpack:"sp"`
	Channels    []legacyChannel `msgpack:"ch"`
}

type legacyTLS struct {
	Protocol     string `msgpack:"p"`
	KeyExchange  string `msgpack:"k"`
	Cipher       string `msgpack:"c"`
	Hash         string `msgpack:"h"`
	PeerSubject  string `msgpack:"s"`
	PeerIssuer   string `msgpack:"i"`
	PeerValidity string `msgpack:"v"`
}

type legacyChannel struct {
	Number        uint16           `msgpack:"n"`
	ID            uint64           `msgpack:"i"`
	Transactional bool             `msgpack:"t"`
	Confirm       bool             `msgpack:"c"`
	Consumers     uint64           `msgpack:"k"`
	Unacked       uint64           `msgpack:"u"`
	Unconfirmed   uint64           `msgpack:"uc"`
	Uncommitted   uint64           `msgpack:"um"`
	AcksOpen      uint64           `msgpack:"ua"`
	Prefetch      uint16           `msgpack:"p"`
	Global        uint16           `msgpack:"g"`
	Consuming     []legacyConsumer `msgpack:"cs"`
}

type legacyConsumer struct {
	Queue     string `msgpack:"q"`
	Tag       string `msgpack:"t"`
	NoAck     bool   `msgpack:"n"`
	Prefetch  uint16 `msgpack:"p"`
	Arguments []byte `msgpack:"a"` // AMQP table
	ID        uint64 `msgpack:"i"`
}

func toLegacy(all []Client) (out []legacyConnection) {
	for _, c := range all {
		out = append(out, toLegacyConnection(c))
	}
	return out
}

func fromLegacy(all []legacyConnection) (out []Client) {
	for _, c := range all {
		out = append(out, c.now())
	}
	return out
}

func (c legacyConnection) now() Client {
	pid := info.PID{Node: c.Node, Creation: c.Incarnation, ID: c.Number}
	out := Client{Connection: info.Connection{
		PID: pid, User: c.User, VHost: c.Vhost, State: c.State, Channels: c.Count, Mechanism: c.Mechanism, FrameMax: c.FrameMax,
		ChannelMax: c.ChannelMax, Heartbeat: c.Heartbeat, ConnectedAt: c.ConnectedAt, Properties: field.DescribeTable(c.Properties),
		Received: c.Received, Reads: c.Reads, Sent: c.Sent, Writes: c.Writes, Pending: c.Pending,
	}}
	if c.TLS != nil {
		facts := info.TLS(*c.TLS)
		out.Connection.TLS = &facts
	}
	out.Connection.PeerHost, out.Connection.PeerPort = splitAddress(c.Remote)
	out.Connection.Host, out.Connection.Port = splitAddress(c.Local)
	for _, ch := range c.Channels {
		pid.Serial = ch.ID
		out.Channels = append(out.Channels, info.Channel{
			PID: pid, Number: ch.Number, Transactional: ch.Transactional, Confirm: ch.Confirm, Consumers: ch.Consumers,
			Unacknowledged: ch.Unacked, Unconfirmed: ch.Unconfirmed, Uncommitted: ch.Uncommitted, AcksOpen: ch.AcksOpen,
			Prefetch: ch.Prefetch, GlobalPrefetch: ch.Global,
		})
		for _, k := range ch.Consuming {
			out.Consumers = append(out.Consumers, info.Consumer{
				Queue: k.Queue, VHost: c.Vhost, Channel: pid, Tag: k.Tag, Ack: !k.NoAck, Prefetch: k.Prefetch,
				Arguments: field.DescribeTable(k.Arguments), Number: k.ID,
			})
		}
	}
	return out
}

func splitAddress(text string) (host string, port uint16) {
	host, number, err := net.SplitHostPort(text)
	if err != nil {
		return text, 0
	}
	n, _ := strconv.ParseUint(number, 10, 16)
	return host, uint16(n)
}

// encodedTable leaves out what cannot be encoded, which a table from a client always can.
func encodedTable(args info.Arguments) []byte {
	b, err := field.AppendTable(nil, field.TableOf(args))
	if err != nil {
		return nil
	}
	return b
}

func toLegacyConnection(client Client) legacyConnection {
	c := client.Connection
	out := legacyConnection{
		Node: c.PID.Node, Incarnation: c.PID.Creation, Number: c.PID.ID, User: c.User, Vhost: c.VHost,
		Remote: net.JoinHostPort(c.PeerHost, strconv.Itoa(int(c.PeerPort))), Local: net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))),
		State: c.State, Mechanism: c.Mechanism, FrameMax: c.FrameMax, ChannelMax: c.ChannelMax, Heartbeat: c.Heartbeat,
		ConnectedAt: c.ConnectedAt, Count: c.Channels, Received: c.Received, Reads: c.Reads, Sent: c.Sent, Writes: c.Writes, Pending: c.Pending,
		Properties: encodedTable(c.Properties),
	}
	if c.TLS != nil {
		facts := legacyTLS(*c.TLS)
		out.TLS = &facts
	}
	for _, ch := range client.Channels {
		old := legacyChannel{
			Number: ch.Number, ID: ch.PID.Serial, Transactional: ch.Transactional, Confirm: ch.Confirm, Consumers: ch.Consumers,
			Unacked: ch.Unacknowledged, Unconfirmed: ch.Unconfirmed, Uncommitted: ch.Uncommitted, AcksOpen: ch.AcksOpen,
			Prefetch: ch.Prefetch, Global: ch.GlobalPrefetch,
		}
		for _, k := range client.Consumers {
			if k.Channel == ch.PID {
				old.Consuming = append(old.Consuming, legacyConsumer{
					Queue: k.Queue, Tag: k.Tag, NoAck: !k.Ack, Prefetch: k.Prefetch, Arguments: encodedTable(k.Arguments), ID: k.Number,
				})
			}
		}
		out.Channels = append(out.Channels, old)
	}
	return out
}
