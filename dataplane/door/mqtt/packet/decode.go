package packet

import (
	"encoding/binary"
	"errors"
	"io"
)

// Head is the fixed header of a packet. Size is the length of the rest.
type Head struct {
	Type  Type
	flags byte
	Size  int
}

// ReadHead reads a fixed header. It returns io.EOF only between packets.
func ReadHead(from io.ByteReader) (Head, error) {
	first, err := from.ReadByte()
	h := Head{Type: Type(first >> 4), flags: first & 0x0F}
	for shift := 0; err == nil; shift += 7 {
		if shift == 28 {
			return h, Errorf(Malformed, "the length of a packet has more than four bytes")
		}
		var b byte
		b, err = from.ReadByte()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		h.Size |= int(b&0x7F) << shift
		if b < 0x80 {
			break
		}
	}
	return h, err
}

// Decode decodes the body of a packet. The payload aliases body. A CONNECT carries its own version, which its Login reports even after an
// error, if it was read. The error is an *Error. Like RabbitMQ, Decode ignores flags and properties that have no meaning in their packet.
func Decode(h Head, body []byte, v Version) (Packet, error) {
	r, p := reader{rest: body}, Packet{Type: h.Type}
	if h.Type == Connect && h.flags != 0 { // for example the first byte of a TLS handshake
		r.fail(Malformed, "its flags are 0x%X", h.flags)
	}
	switch h.Type {
	case Connect:
		r.connect(&p)
	case Publish:
		r.publish(&p, h.flags, v)
	case Subscribe, Unsubscribe, SubAck, UnsubAck:
		r.list(&p, v)
	case ConnAck:
		p.SessionPresent = r.byte() == 1
		p.Reason = Reason(r.byte())
		p.Properties = r.propertiesOf(p.Type, v)
	case PubAck, PubRec, PubRel, PubComp:
		p.ID = r.short()
		r.outcome(&p, v)
	case Disconnect, Auth:
		r.outcome(&p, v)
	case PingReq, PingResp:
	default:
		r.fail(Malformed, "there is no such type")
	}
	if len(r.rest) > 0 {
		r.fail(Malformed, "it has %d bytes too many", len(r.rest))
	}
	if r.err != nil {
		return p, Errorf(r.err.Reason, "%v is refused: %s", h.Type, r.err.Text)
	}
	return p, nil
}

func (r *reader) propertiesOf(t Type, v Version) Properties {
	if v < V5 {
		return nil
	}
	return r.properties(t)
}

// outcome reads a reason code and properties, both of which are optional.
func (r *reader) outcome(p *Packet, v Version) {
	if v == V5 && len(r.rest) > 0 {
		p.Reason = Reason(r.byte())
	}
	if len(r.rest) > 0 {
		p.Properties = r.propertiesOf(p.Type, v)
	}
}

func (r *reader) qos(bits byte) byte {
	if bits&3 == 3 {
		r.fail(Malformed, "there is no QoS 3")
	}
	return bits & 3
}

func (r *reader) publish(p *Packet, flags byte, v Version) {
	p.QoS, p.Dup, p.Retain = r.qos(flags>>1), flags&flagDup != 0, flags&flagRetain != 0
	p.Topic = r.text()
	if p.QoS > 0 {
		p.ID = r.short()
	}
	p.Properties = r.propertiesOf(Publish, v)
	p.Payload = r.take(len(r.rest))
}

// list reads a SUBSCRIBE, UNSUBSCRIBE, SUBACK or UNSUBACK.
func (r *reader) list(p *Packet, v Version) {
	p.ID = r.short()
	p.Properties = r.propertiesOf(p.Type, v)
	if p.Type == SubAck || p.Type == UnsubAck {
		for len(r.rest) > 0 {
			p.Reasons = append(p.Reasons, Reason(r.byte()))
		}
		return
	}
	// Bytes after the last whole filter are ignored, because some clients end an UNSUBSCRIBE with a QoS.
	for r.hasFilter(p.Type) {
		f := Filter{Text: r.text()}
		if p.Type == Subscribe {
			r.options(&f, v)
		}
		p.Filters = append(p.Filters, f)
	}
	r.rest = nil
	if len(p.Filters) == 0 && p.Type == Subscribe {
		r.fail(ProtocolError, "it has no topic filter")
	}
}

// hasFilter reports whether a whole filter is left. In a SUBSCRIBE, its options byte must follow it.
func (r *reader) hasFilter(of Type) bool {
	if len(r.rest) < 2 {
		return false
	}
	size := 2 + int(binary.BigEndian.Uint16(r.rest))
	return size < len(r.rest) || size == len(r.rest) && of == Unsubscribe
}

func (r *reader) options(f *Filter, v Version) {
	bits := r.byte()
	f.QoS, f.RetainHandling = r.qos(bits), min(bits>>4&3, RetainedNever)
	if v == V5 {
		f.NoLocal, f.RetainAsPublished = bits&flagNoLocal != 0, bits&flagRetainAsPublished != 0
	}
}

// connect reads the body of a CONNECT.
func (r *reader) connect(p *Packet) {
	name := string(r.binary())
	level := r.byte()
	l := &Login{Version: Version(level &^ flagBridge), Bridge: level&flagBridge != 0}
	p.Login = l
	switch {
	case name != protocolName(V31) && name != protocolName(V5):
		r.fail(Malformed, "its protocol is %.20q", name)
	case l.Version < V31 || l.Version > V5 || name != protocolName(l.Version):
		r.fail(UnsupportedVersion, "%s has no level %d here; the versions are 3.1, 3.1.1 and 5", name, level)
	}
	flags := r.byte()
	l.Clean, l.HasUser, l.HasPassword = flags&flagClean != 0, flags&flagUser != 0, flags&flagPassword != 0
	l.KeepAlive = r.short()
	p.Properties = r.propertiesOf(Connect, l.Version)
	l.ClientID = r.text()
	if flags&flagWill != 0 {
		l.Will = &Packet{Type: Publish, QoS: r.qos(flags >> 3), Retain: flags&flagWillRetain != 0}
		l.Will.Properties = r.propertiesOf(will, l.Version)
		l.Will.Topic = r.text()
		l.Will.Payload = r.binary()
	}
	if l.HasUser {
		l.User = r.text()
	}
	if l.HasPassword {
		l.Password = string(r.binary())
	}
}
