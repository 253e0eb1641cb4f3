package packet

import "slices"

// Append appends an encoded packet to b.
func Append(b []byte, p *Packet, v Version) []byte { return append(AppendHead(b, p, v), p.Payload...) }

// AppendHead appends an encoded packet without its payload.
func AppendHead(b []byte, p *Packet, v Version) []byte {
	first := byte(p.Type)<<4 | fixedFlags(p.Type)
	if p.Type == Publish {
		first |= p.QoS<<1 | flagIf(p.Dup, flagDup) | flagIf(p.Retain, flagRetain)
	}
	b = append(b, first, 0) // the 0 reserves a byte for the length, which setLength fills in
	start := len(b) - 1
	switch p.Type {
	case Connect:
		b = appendConnect(b, p)
	case ConnAck:
		b = append(b, flagIf(p.SessionPresent && v != V31, 1), connAckCode(p.Reason, v))
		b = appendProperties(b, p.Properties, v)
	case Publish:
		b = appendText(b, p.Topic)
		if p.QoS > 0 {
			b = appendShort(b, p.ID)
		}
		b = appendProperties(b, p.Properties, v)
	case PubAck, PubRec, PubRel, PubComp:
		b = appendOutcome(appendShort(b, p.ID), p, v)
	case Subscribe, Unsubscribe, SubAck, UnsubAck:
		b = appendList(b, p, v)
	case Disconnect, Auth:
		b = appendOutcome(b, p, v)
	}
	return setLength(b, start, len(p.Payload))
}

// setLength stores the length of the bytes after b[start], plus stillToCome, as a variable-length integer at b[start]. It inserts more
// bytes if one is not enough.
func setLength(b []byte, start, stillToCome int) []byte {
	var room [5]byte
	length := appendVarint(room[:0], uint32(len(b)-start-1+stillToCome))
	b[start] = length[0]
	return slices.Insert(b, start+1, length[1:]...)
}

func appendProperties(b []byte, ps Properties, v Version) []byte {
	if v < V5 {
		return b
	}
	return ps.Append(b)
}

// appendOutcome encodes the reason code and properties of MQTT 5. A success without properties needs neither.
func appendOutcome(b []byte, p *Packet, v Version) []byte {
	if v < V5 || p.Reason == Success && len(p.Properties) == 0 {
		return b
	}
	return p.Properties.Append(append(b, byte(p.Reason)))
}

// connAckCode translates a reason for the versions before 5, as RabbitMQ does.
func connAckCode(r Reason, v Version) byte {
	switch {
	case v == V5 || !r.Failed():
		return byte(r)
	case r == UnsupportedVersion:
		return 1
	case r == InvalidClientID:
		return 2
	case r == BadCredentials:
		return 4
	case r == NotAuthorized || r == QuotaExceeded:
		return 5
	}
	return 3 // "server unavailable"
}

// appendList encodes the body of a SUBSCRIBE, UNSUBSCRIBE, SUBACK or UNSUBACK. Before MQTT 5, an UNSUBACK has no codes, and a SUBACK only
// one for failure.
func appendList(b []byte, p *Packet, v Version) []byte {
	b = appendProperties(appendShort(b, p.ID), p.Properties, v)
	for _, f := range p.Filters {
		b = appendText(b, f.Text)
		if p.Type == Subscribe {
			b = append(b, f.QoS|flagIf(f.NoLocal, flagNoLocal)|flagIf(f.RetainAsPublished, flagRetainAsPublished)|f.RetainHandling<<4)
		}
	}
	for _, r := range p.Reasons {
		switch {
		case v == V5:
			b = append(b, byte(r))
		case p.Type == SubAck:
			b = append(b, byte(min(r, Unspecified)))
		}
	}
	return b
}

func appendConnect(b []byte, p *Packet) []byte {
	l := p.Login
	flags := flagIf(l.Clean, flagClean) | flagIf(l.HasUser, flagUser) | flagIf(l.HasPassword, flagPassword)
	if l.Will != nil {
		flags |= flagWill | l.Will.QoS<<3 | flagIf(l.Will.Retain, flagWillRetain)
	}
	b = append(appendText(b, protocolName(l.Version)), byte(l.Version)|flagIf(l.Bridge, flagBridge), flags)
	b = appendProperties(appendShort(b, l.KeepAlive), p.Properties, l.Version)
	b = appendText(b, l.ClientID)
	if l.Will != nil {
		b = appendProperties(b, l.Will.Properties, l.Version)
		b = appendText(appendText(b, l.Will.Topic), string(l.Will.Payload))
	}
	if l.HasUser {
		b = appendText(b, l.User)
	}
	if l.HasPassword {
		b = appendText(b, l.Password)
	}
	return b
}
