package property

import (
	"errors"
	"fmt"

	"warren/dataplane/message/field"
)

// Property flags of the basic class's content header (AMQP 0-9-1 sections 1.8 and 4.2.6.1).
const (
	ContentType     uint16 = 1 << 15
	ContentEncoding uint16 = 1 << 14
	Headers         uint16 = 1 << 13
	DeliveryMode    uint16 = 1 << 12
	Priority        uint16 = 1 << 11
	CorrelationID   uint16 = 1 << 10
	ReplyTo         uint16 = 1 << 9
	Expiration      uint16 = 1 << 8
	MessageID       uint16 = 1 << 7
	Timestamp       uint16 = 1 << 6
	Type            uint16 = 1 << 5
	UserID          uint16 = 1 << 4
	AppID           uint16 = 1 << 3
	ClusterID       uint16 = 1 << 2
)

// List holds a message's decoded properties. A field is valid only if its flag is set in Present.
type List struct {
	Present         uint16
	ContentType     string
	ContentEncoding string
	Headers         field.Table
	DeliveryMode    uint8
	Priority        uint8
	CorrelationID   string
	ReplyTo         string
	Expiration      string
	MessageID       string
	Timestamp       field.Timestamp
	Type            string
	UserID          string
	AppID           string
	ClusterID       string
}

// Scanned holds the properties that the broker needs for every message. Its slices alias the scanned octets.
type Scanned struct {
	Present      uint16
	DeliveryMode uint8
	Priority     uint8
	Expiration   []byte
	UserID       []byte
	Headers      []byte // an encoded table with its length in front, for DecodeTable; its structure has been checked
}

var errFlags = errors.New("unknown property flags")

// Scan reads encoded properties (message.Message.Properties) without allocating. It fails unless they are completely well formed, headers
// included.
func Scan(b []byte) (Scanned, error) {
	d := field.Decoder{Rest: b}
	s := Scanned{Present: d.Short()}
	// The two lowest flags stand for no property.
	if s.Present&3 != 0 {
		d.Fail(errFlags)
	}
	for flag := ContentType; flag >= ClusterID && d.Err == nil; flag >>= 1 {
		if s.Present&flag == 0 {
			continue
		}
		switch flag {
		case Headers:
			before := d.Rest
			d.CheckTable()
			s.Headers = before[:len(before)-len(d.Rest)]
		case DeliveryMode:
			s.DeliveryMode = d.Octet()
		case Priority:
			s.Priority = d.Octet()
		case Timestamp:
			d.Take(8)
		case Expiration:
			s.Expiration = d.Take(uint64(d.Octet()))
		case UserID:
			s.UserID = d.Take(uint64(d.Octet()))
		default:
			d.Take(uint64(d.Octet()))
		}
	}
	if d.Err == nil && len(d.Rest) > 0 {
		d.Fail(fmt.Errorf("%d octets follow the properties", len(d.Rest)))
	}
	if d.Err != nil {
		return Scanned{}, fmt.Errorf("read content properties: %w", d.Err)
	}
	return s, nil
}

// stringField returns the string field for a flag, or nil if that property is no string.
func (p *List) stringField(flag uint16) *string {
	switch flag {
	case ContentType:
		return &p.ContentType
	case ContentEncoding:
		return &p.ContentEncoding
	case CorrelationID:
		return &p.CorrelationID
	case ReplyTo:
		return &p.ReplyTo
	case Expiration:
		return &p.Expiration
	case MessageID:
		return &p.MessageID
	case Type:
		return &p.Type
	case UserID:
		return &p.UserID
	case AppID:
		return &p.AppID
	case ClusterID:
		return &p.ClusterID
	}
	return nil
}

// Decode decodes everything in message.Message.Properties.
func Decode(b []byte) (List, error) {
	d := field.Decoder{Rest: b}
	p := List{Present: d.Short()}
	// The two lowest flags stand for no property.
	if p.Present&3 != 0 {
		d.Fail(errFlags)
	}
	for flag := ContentType; flag >= ClusterID && d.Err == nil; flag >>= 1 {
		if p.Present&flag == 0 {
			continue
		}
		switch flag {
		case Headers:
			p.Headers = d.Table()
		case DeliveryMode:
			p.DeliveryMode = d.Octet()
		case Priority:
			p.Priority = d.Octet()
		case Timestamp:
			p.Timestamp = field.Timestamp(d.Longlong())
		default:
			*p.stringField(flag) = d.Shortstr()
		}
	}
	if d.Err == nil && len(d.Rest) > 0 {
		d.Fail(fmt.Errorf("%d octets follow the properties", len(d.Rest)))
	}
	if d.Err != nil {
		return List{}, fmt.Errorf("decode content properties: %w", d.Err)
	}
	return p, nil
}

// Append encodes the fields that are Present, as Decode reads them.
func Append(b []byte, p List) ([]byte, error) {
	present := p.Present &^ 3
	b = field.AppendShort(b, present)
	for flag := ContentType; flag >= ClusterID; flag >>= 1 {
		if present&flag == 0 {
			continue
		}
		switch flag {
		case Headers:
			var err error
			if b, err = field.AppendTable(b, p.Headers); err != nil {
				return nil, fmt.Errorf("encode content properties: %w", err)
			}
		case DeliveryMode:
			b = append(b, p.DeliveryMode)
		case Priority:
			b = append(b, p.Priority)
		case Timestamp:
			b = field.AppendLonglong(b, uint64(p.Timestamp))
		default:
			b = field.AppendShortstr(b, *p.stringField(flag))
		}
	}
	return b, nil
}

// HeadersOf decodes only the headers of message.Message.Properties: nil if there are none.
func HeadersOf(properties []byte) (field.Table, error) {
	s, err := Scan(properties)
	if err != nil || s.Headers == nil {
		return nil, err
	}
	return field.DecodeTable(s.Headers)
}
