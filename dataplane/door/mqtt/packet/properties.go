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
	ResponseInfo        PropertyID = 0x1A
	ServerReference     PropertyID = 0x1C
	ReasonString        PropertyID = 0x1F
	ReceiveMaximum      PropertyID = 0x21
	TopicAliasMaximum   PropertyID = 0x22
	TopicAlias          PropertyID = 0x23
	MaximumQoS          PropertyID = 0x24
	RetainAvailable     PropertyID = 0x25
	UserProperty        PropertyID = 0x26
	MaximumPacketSize   PropertyID = 0x27
	WildcardsAvailable  PropertyID = 0x28
	IDsAvailable        PropertyID = 0x29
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

// AsText makes the properties safe to send, by applying the function AsText to their texts.
func (ps Properties) AsText() {
	for i, p := range ps {
		if form := rules[p.ID].form; form == text || form == pair {
			ps[i].Text, ps[i].Value = AsText(p.Text), AsText(p.Value)
		}
	}
}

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

// form is the encoding of a property's value. For fixed-size numbers, the constant equals the size in bytes.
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

// rule gives a property's encoding, the packet types in which it is valid, and the range of its number.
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
	ResponseInfo:        {form: text, in: in(ConnAck)},
	ServerReference:     {form: text, in: in(ConnAck, Disconnect)},
	ReasonString:        {form: text, in: in(ConnAck, PubAck, PubRec, PubRel, PubComp, SubAck, UnsubAck, Disconnect, Auth)},
	ReceiveMaximum:      {twoBytes, in(Connect, ConnAck), 1, math.MaxUint16},
	TopicAliasMaximum:   {twoBytes, in(Connect, ConnAck), 0, math.MaxUint16},
	TopicAlias:          {twoBytes, in(Publish), 0, math.MaxUint16},
	MaximumQoS:          {oneByte, in(ConnAck), 0, 1},
	RetainAvailable:     {oneByte, in(ConnAck), 0, 1},
	WildcardsAvailable:  {oneByte, in(ConnAck), 0, 1},
	IDsAvailable:        {oneByte, in(ConnAck), 0, 1},
	SharedAvailable:     {oneByte, in(ConnAck), 0, 1},
	UserProperty:        {form: pair, in: math.MaxUint32},
	MaximumPacketSize:   {fourBytes, in(Connect, ConnAck), 1, math.MaxUint32},
}

// properties reads the length-prefixed properties of a packet of the given type. It drops those that are invalid there. If a property is
// wrongly repeated, the last one counts.
func (r *reader) properties(of Type) (ps Properties) {
	size := r.varint()
	if size > MaxProperties {
		r.fail(TooLarge, "its properties have %d bytes, more than %d", size, MaxProperties)
	}
	inner := reader{rest: r.take(int(size))}
	var places [len(rules)]int // each property's index in ps, plus one
	for len(inner.rest) > 0 {
		p := inner.property()
		repeats := p.ID == UserProperty || p.ID == SubscriptionID && of == Publish
		switch {
		case inner.err != nil || !p.isValidIn(of):
		case places[p.ID] > 0 && !repeats:
			ps[places[p.ID]-1] = p
		default:
			ps = append(ps, p)
			places[p.ID] = len(ps)
		}
	}
	if inner.err != nil {
		r.fail(inner.err.Reason, "%s", inner.err.Text)
	}
	return ps
}

// isValidIn reports whether the property is valid in a packet of the type, and its number is in range.
func (p *Property) isValidIn(in Type) bool {
	rule := &rules[p.ID]
	return rule.in&(1<<in) != 0 && rule.low <= p.Number && p.Number <= rule.high
}

func (r *reader) property() Property {
	p := Property{ID: PropertyID(r.byte())}
	if int(p.ID) >= len(rules) || rules[p.ID].form == 0 {
		r.fail(Malformed, "there is no property 0x%02X", byte(p.ID))
		return p
	}
	rule := &rules[p.ID]
	switch rule.form {
	case varint:
		p.Number = r.varint()
	case text, bytes:
		p.Text = r.text()
	case pair:
		p.Text = r.text()
		p.Value = r.text()
	default:
		p.Number = r.number(int(rule.form))
	}
	return p
}

// DecodeMessageProperties decodes the properties of a PUBLISH that Properties.Append has encoded.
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
