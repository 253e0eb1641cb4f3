package packet

import (
	"encoding/binary"
	"math"
)

// MaxProperties bounds the properties of a packet, in bytes: those of a message have to fit into a frame of AMQP 0-9-1.
const MaxProperties = 32 << 10

// PropertyID names a property of MQTT 5.
type PropertyID byte

// Properties.
const (
	PayloadFormat       PropertyID = 0x01
	MessageExpiry       PropertyID = 0x02
	ContentType         PropertyID = 0x03
	ResponseTopic       PropertyID = 0x08
	CorrelationData     PropertyID = 0x09
	SubscriptionID      PropertyID = 0x0B
	SessionExpiry       PropertyID = 0x11
	AssignedClientID    PropertyID = 0x12
	ServerKeepAlive     PropertyID = 0x13
	AuthMethod          PropertyID = 0x15
	AuthData            PropertyID = 0x16
	RequestProblemInfo  PropertyID = 0x17
	WillDelay           PropertyID = 0x18
	RequestResponseInfo PropertyID = 0x19
	ServerReference     PropertyID = 0x1C
	ReasonString        PropertyID = 0x1F
	ReceiveMaximum      PropertyID = 0x21
	TopicAliasMaximum   PropertyID = 0x22
	TopicAlias          PropertyID = 0x23
	MaximumQoS          PropertyID = 0x24
	UserProperty        PropertyID = 0x26
	MaximumPacketSize   PropertyID = 0x27
	SharedAvailable     PropertyID = 0x2A
)

// Property has a Number or a Text. A UserProperty has its name as Text, and a Value.
type Property struct {
	ID          PropertyID
	Number      uint32
	Text, Value string
}

// Properties are in the order of their packet.
type Properties []Property

// Find returns the first property of a kind.
func (ps Properties) Find(id PropertyID) (Property, bool) {
	for _, p := range ps {
		if p.ID == id {
			return p, true
		}
	}
	return Property{}, false
}

// Number returns a property's number, or absent if there is none.
func (ps Properties) Number(id PropertyID, absent uint32) uint32 {
	if p, present := ps.Find(id); present {
		return p.Number
	}
	return absent
}

// form is how a property's value is written. Those of numbers are their sizes.
type form byte

const (
	oneByte   form = 1
	twoBytes  form = 2
	fourBytes form = 4
	varint    form = iota + 2
	text
	bytes
	pair
)

// rule says where a property may stand, and which numbers it may have.
type rule struct {
	form      form
	in        uint32 // a bit for each Type
	low, high uint32
}

func in(types ...Type) (set uint32) {
	for _, t := range types {
		set |= 1 << t
	}
	return set
}

var rules = [...]rule{
	PayloadFormat:       {oneByte, in(Publish, will), 0, 1},
	MessageExpiry:       {fourBytes, in(Publish, will), 0, math.MaxUint32},
	ContentType:         {form: text, in: in(Publish, will)},
	ResponseTopic:       {form: text, in: in(Publish, will)},
	CorrelationData:     {form: bytes, in: in(Publish, will)},
	SubscriptionID:      {varint, in(Publish, Subscribe), 1, MaxSize},
	SessionExpiry:       {fourBytes, in(Connect, ConnAck, Disconnect), 0, math.MaxUint32},
	AssignedClientID:    {form: text, in: in(ConnAck)},
	ServerKeepAlive:     {twoBytes, in(ConnAck), 0, math.MaxUint16},
	AuthMethod:          {form: text, in: in(Connect, ConnAck, Auth)},
	AuthData:            {form: bytes, in: in(Connect, ConnAck, Auth)},
	RequestProblemInfo:  {oneByte, in(Connect), 0, 1},
	WillDelay:           {fourBytes, in(will), 0, math.MaxUint32},
	RequestResponseInfo: {oneByte, in(Connect), 0, 1},
	ServerReference:     {form: text, in: in(ConnAck, Disconnect)},
	ReasonString:        {form: text, in: in(ConnAck, PubAck, PubRec, PubRel, PubComp, SubAck, UnsubAck, Disconnect, Auth)},
	ReceiveMaximum:      {twoBytes, in(Connect, ConnAck), 1, math.MaxUint16},
	TopicAliasMaximum:   {twoBytes, in(Connect, ConnAck), 0, math.MaxUint16},
	TopicAlias:          {twoBytes, in(Publish), 0, math.MaxUint16},
	MaximumQoS:          {oneByte, in(ConnAck), 0, 1},
	SharedAvailable:     {oneByte, in(ConnAck), 0, 1},
	UserProperty:        {form: pair, in: math.MaxUint32},
	MaximumPacketSize:   {fourBytes, in(Connect, ConnAck), 1, math.MaxUint32},
}

// properties reads those of a packet of a type, with their length.
func (r *reader) properties(of Type) (ps Properties) {
	size := r.varint()
	if size > MaxProperties {
		r.fail(TooLarge, "its properties have %d bytes, more than %d", size, MaxProperties)
	}
	inner := reader{rest: r.take(int(size))}
	var seen uint64
	for len(inner.rest) > 0 {
		p := inner.property(of)
		repeats := p.ID == UserProperty || p.ID == SubscriptionID && of == Publish
		if seen&(1<<p.ID) != 0 && !repeats {
			inner.fail(ProtocolError, "it has the property 0x%02X twice", byte(p.ID))
		}
		seen |= 1 << p.ID
		ps = append(ps, p)
	}
	if inner.err != nil {
		r.fail(inner.err.Reason, "%s", inner.err.Text)
	}
	return ps
}

func (r *reader) property(of Type) Property {
	p := Property{ID: PropertyID(r.byte())}
	if int(p.ID) >= len(rules) || rules[p.ID].in&in(of) == 0 {
		r.fail(Malformed, "%v cannot have the property 0x%02X", of, byte(p.ID))
		return p
	}
	rule := &rules[p.ID]
	switch rule.form {
	case varint:
		p.Number = r.varint()
	case text:
		p.Text = r.forwardedText()
	case bytes:
		p.Text = string(r.binary())
	case pair:
		p.Text = r.forwardedText()
		p.Value = r.forwardedText()
	default:
		p.Number = r.number(int(rule.form))
	}
	if p.Number < rule.low || p.Number > rule.high {
		r.fail(ProtocolError, "the property 0x%02X is %d, and must be from %d to %d", byte(p.ID), p.Number, rule.low, rule.high)
	}
	return p
}

// DecodeMessageProperties reads what Properties.Append has written of a PUBLISH.
func DecodeMessageProperties(b []byte) (ps Properties, ok bool) {
	r := reader{rest: b}
	ps = r.properties(Publish)
	return ps, r.err == nil && len(r.rest) == 0
}

// Append writes the properties with their length.
func (ps Properties) Append(b []byte) []byte {
	start := len(b)
	b = append(b, 0)
	for _, p := range ps {
		b = append(b, byte(p.ID))
		switch rules[p.ID].form {
		case oneByte:
			b = append(b, byte(p.Number))
		case twoBytes:
			b = appendShort(b, uint16(p.Number))
		case fourBytes:
			b = binary.BigEndian.AppendUint32(b, p.Number)
		case varint:
			b = appendVarint(b, p.Number)
		case pair:
			b = appendText(appendText(b, p.Text), p.Value)
		default:
			b = appendText(b, p.Text)
		}
	}
	return setLength(b, start, 0)
}
