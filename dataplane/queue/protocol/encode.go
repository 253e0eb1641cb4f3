package protocol

import (
	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// Version of the wire form. A change that does more than add elements at the end of an array gets a new one.
const Version = 1

// Append adds m to b as a msgpack array
//
//	[version, kind, epoch, session, the fields of the message in the order in which its type lists them …]
//
// where structs within are arrays of their fields (embedded ones inline). Decode reads it.
func Append(b []byte, m Message) []byte { return appendMessage(b, m, nil) }

// Parts returns the bytes of Append(head, m) as a list of slices. Large bodies are not copied, but are slices of their
// own.
func Parts(head []byte, m Message) [][]byte {
	size, bodies := measure(m)
	p := parts{list: make([][]byte, 0, 2*bodies+1)}
	last := appendMessage(append(make([]byte, 0, len(head)+size), head...), m, &p)
	return append(p.list, last)
}

// parts gathers the slices of Parts that are complete.
type parts struct{ list [][]byte }

// message appends m to b. If m has a large body, it adds b and the body to the list, and returns the empty start of the
// next part. With a nil receiver it always copies the body.
func (p *parts) message(b []byte, m *message.Message) []byte {
	body, _ := message.Split(m)
	if p == nil || body == nil {
		return message.Append(b, m)
	}
	b = message.AppendHead(b, m)
	p.list = append(p.list, b, body)
	return b[len(b):]
}

// appendMessage is Append. If p is not nil, large bodies go to p instead of being copied.
func appendMessage(b []byte, m Message, p *parts) []byte {
	h := m.Head()
	n := 4 // version, kind, epoch and session
	if ack, is := m.(*Ack); is {
		n += ack.optionalFields()
	}
	if reply, is := m.(*Reply); is && reply.Unacked > 0 {
		n++
	}
	b = fastmsgpack.AppendArray(b, n+bodyFields[m.Kind()]+laterFields[m.Kind()])
	b = fastmsgpack.AppendUint(b, Version)
	b = fastmsgpack.AppendUint(b, uint64(m.Kind()))
	b = fastmsgpack.AppendUint(b, h.Epoch)
	b = fastmsgpack.AppendUint(b, h.Session)
	switch m := m.(type) {
	case *Publish:
		return appendPublish(b, m, p)
	case *Deliver:
		return appendDeliver(b, m, p)
	case *Confirm:
		return appendConfirm(b, m)
	case *Ack:
		return appendAck(b, m)
	case *Attach:
		return appendAttach(b, m)
	case *CreditGrant:
		return appendGrant(b, m)
	case *Call:
		return appendCall(b, m)
	case *CloseOrigin:
		return fastmsgpack.AppendUint(b, m.Ref)
	case *Pause:
		return fastmsgpack.AppendUint(b, m.Returns)
	case *Ready:
		return fastmsgpack.AppendBool(b, m.Wait)
	case *Welcome:
		return appendCredit(appendCredit(b, m.Publish), m.Consumer)
	case *Reply:
		b = appendReply(b, m, p)
		b = appendTurn(fastmsgpack.AppendUint(b, m.Consumer), m.Rank)
		if m.Unacked > 0 {
			b = fastmsgpack.AppendUint(b, m.Unacked)
		}
		return b
	case *Cancelled:
		return fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, m.Consumer), uint64(m.Code))
	}
	return b // the other messages have no fields
}

// bodyFields is, for each kind of message, how many elements every version writes after the header. A Credit counts as two.
var bodyFields = [...]int{
	KindHello: 0, KindAttach: 4, KindPublish: 1, KindAck: 4, KindCredit: 1, KindCall: 6, KindCloseOrigin: 1,
	KindReady: 1, KindWelcome: 4, KindDeliver: 2, KindConfirm: 4, KindReply: 5, KindCancelled: 2,
	KindPause: 1, KindResume: 0, KindReceipt: 0,
}

// laterFields is how many elements later versions have added after bodyFields. They are always written, and optional when read.
var laterFields = [len(bodyFields)]int{KindCall: 2, KindAck: 1, KindReply: 1 + turnFields}

// measure returns how many bodies Parts leaves in place, and the size of the buffer for everything else. The size is an upper bound for a
// Publish or a Deliver, and an estimate for other messages. The constants are allowances in bytes for the encoded header and for each
// element of a list.
func measure(m Message) (size, bodies int) {
	size = 64
	add := func(m *message.Message) {
		body, rest := message.Split(m)
		size += 48 + rest
		if body != nil {
			bodies++
		}
	}
	switch m := m.(type) {
	case *Publish:
		for i := range m.Items {
			add(&m.Items[i].Message)
		}
	case *Deliver:
		for i := range m.Items {
			add(&m.Items[i].Message)
		}
		size += 96 * len(m.Origins)
	case *Ack:
		size += 20*len(m.Seqs) + 128*len(m.Refs)
	case *Confirm:
		size += 32 * len(m.Results)
	}
	return size, bodies
}

func appendPublish(b []byte, m *Publish, p *parts) []byte {
	b = fastmsgpack.AppendArray(b, len(m.Items))
	for i := range m.Items {
		it := &m.Items[i]
		b = fastmsgpack.AppendArray(b, 4)
		b = fastmsgpack.AppendUint(b, it.Ref)
		b = fastmsgpack.AppendUint(b, it.Number)
		b = fastmsgpack.AppendBool(b, it.AlreadyNacked)
		b = p.message(b, &it.Message)
	}
	return b
}

func appendDeliver(b []byte, m *Deliver, p *parts) []byte {
	b = fastmsgpack.AppendArray(b, len(m.Origins))
	for i := range m.Origins {
		b = appendOrigin(b, &m.Origins[i])
	}
	b = fastmsgpack.AppendArray(b, len(m.Items))
	for i := range m.Items {
		it := &m.Items[i]
		b = fastmsgpack.AppendArray(b, 7)
		b = fastmsgpack.AppendUint(b, it.Consumer)
		b = fastmsgpack.AppendUint(b, it.Position.Epoch)
		b = fastmsgpack.AppendUint(b, it.Position.Seq)
		b = fastmsgpack.AppendUint(b, uint64(it.Origin))
		b = fastmsgpack.AppendUint(b, it.Number)
		b = fastmsgpack.AppendBool(b, it.Redelivered)
		b = p.message(b, &it.Message)
	}
	return b
}

func appendConfirm(b []byte, m *Confirm) []byte {
	b = fastmsgpack.AppendArray(b, len(m.Results))
	for _, r := range m.Results {
		b = fastmsgpack.AppendArray(b, 4)
		b = fastmsgpack.AppendUint(b, r.Ref)
		b = fastmsgpack.AppendUint(b, r.First)
		b = fastmsgpack.AppendUint(b, r.Last)
		b = fastmsgpack.AppendBool(b, r.Nack)
	}
	b = fastmsgpack.AppendUint(b, m.AckStable)
	return appendCredit(b, m.Credit)
}

func appendAck(b []byte, m *Ack) []byte {
	b = fastmsgpack.AppendUint(b, m.Number)
	b = fastmsgpack.AppendUint(b, uint64(m.Outcome))
	b = appendRanges(b, m.Seqs)
	b = fastmsgpack.AppendArray(b, len(m.Refs))
	for i := range m.Refs {
		b = fastmsgpack.AppendArray(b, messageRefFields)
		b = appendNamed(b, &m.Refs[i])
	}
	b = fastmsgpack.AppendBool(b, m.ByClient)
	n := m.optionalFields()
	if n > 0 {
		b = fastmsgpack.AppendBool(b, m.Unseen)
	}
	if n > 1 {
		b = fastmsgpack.AppendBytes(b, m.Note)
	}
	if n > 2 {
		b = fastmsgpack.AppendUint(b, uint64(m.Cause))
	}
	if n > 3 {
		b = fastmsgpack.AppendBool(b, m.Final)
	}
	return b
}

// optionalFields is how many of Unseen, Note, Cause and Final are written: all up to the last that is set.
func (m *Ack) optionalFields() int {
	switch {
	case m.Final:
		return 4
	case m.Cause != Returned:
		return 3
	case len(m.Note) > 0:
		return 2
	case m.Unseen:
		return 1
	}
	return 0
}

func appendAttach(b []byte, m *Attach) []byte {
	b = fastmsgpack.AppendArray(b, len(m.Origins))
	for i := range m.Origins {
		b = appendAttachOrigin(b, &m.Origins[i])
	}
	b = fastmsgpack.AppendArray(b, len(m.Consumers))
	for i := range m.Consumers {
		b = appendConsumer(b, &m.Consumers[i])
	}
	b = fastmsgpack.AppendArray(b, len(m.Outstanding))
	for i := range m.Outstanding {
		b = appendOutstanding(b, &m.Outstanding[i])
	}
	return fastmsgpack.AppendBool(b, m.Last)
}

// appendAttachOrigin writes the optional fields SourceKeeps and NoEviction only up to the last that is set.
func appendAttachOrigin(b []byte, o *AttachOrigin) []byte {
	fields := 4
	if o.NoEviction {
		fields += 2
	} else if o.SourceKeeps {
		fields++
	}
	b = fastmsgpack.AppendArray(b, fields)
	b = fastmsgpack.AppendUint(b, o.Ref)
	b = appendOrigin(b, &o.ID)
	b = fastmsgpack.AppendUint(b, o.Lowest)
	b = fastmsgpack.AppendUint(b, o.HighestSent)
	if o.SourceKeeps || o.NoEviction {
		b = fastmsgpack.AppendBool(b, o.SourceKeeps)
	}
	if o.NoEviction {
		b = fastmsgpack.AppendBool(b, true)
	}
	return b
}

func appendOutstanding(b []byte, o *Outstanding) []byte {
	fields := 1 + messageRefFields
	if o.Forwarded {
		fields++
	}
	b = fastmsgpack.AppendArray(b, fields)
	b = fastmsgpack.AppendUint(b, o.Consumer)
	b = appendNamed(b, &o.MessageRef)
	if o.Forwarded {
		b = fastmsgpack.AppendBool(b, true)
	}
	return b
}

func appendGrant(b []byte, m *CreditGrant) []byte {
	b = fastmsgpack.AppendArray(b, len(m.Items))
	for _, it := range m.Items {
		b = fastmsgpack.AppendArray(b, 3)
		b = fastmsgpack.AppendUint(b, it.Consumer)
		b = appendCredit(b, it.Credit)
	}
	return b
}

func appendCall(b []byte, m *Call) []byte {
	b = fastmsgpack.AppendUint(b, m.ID)
	b = fastmsgpack.AppendUint(b, uint64(m.Op))
	b = appendConsumer(b, &m.Consumer)
	b = fastmsgpack.AppendBool(b, m.NoAck)
	b = fastmsgpack.AppendBool(b, m.IfUnused)
	b = fastmsgpack.AppendBool(b, m.IfEmpty)
	return fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, m.After.Ref), m.After.Number)
}

// appendReply writes the fields of a Reply that every version knows. Without a message, Get is an empty array.
func appendReply(b []byte, m *Reply, p *parts) []byte {
	b = fastmsgpack.AppendUint(b, m.ID)
	b = fastmsgpack.AppendUint(b, uint64(m.Code))
	b = fastmsgpack.AppendUint(b, m.Messages)
	b = fastmsgpack.AppendUint(b, m.Consumers)
	if m.Get == nil {
		return fastmsgpack.AppendArray(b, 0)
	}
	b = fastmsgpack.AppendArray(b, bodyFields[KindDeliver])
	return appendDeliver(b, m.Get, p)
}

func appendCredit(b []byte, c Credit) []byte {
	return fastmsgpack.AppendInt(fastmsgpack.AppendInt(b, c.Count), c.Bytes)
}

func appendRanges(b []byte, rs []backingqueue.Range) []byte {
	b = fastmsgpack.AppendArray(b, len(rs))
	for _, r := range rs {
		b = fastmsgpack.AppendArray(b, 2)
		b = fastmsgpack.AppendUint(b, r.First)
		b = fastmsgpack.AppendUint(b, r.Last)
	}
	return b
}

func appendOrigin(b []byte, id *backingqueue.OriginID) []byte {
	b = fastmsgpack.AppendArray(b, 4)
	b = fastmsgpack.AppendString(b, id.Node)
	b = fastmsgpack.AppendUint(b, id.Incarnation)
	b = fastmsgpack.AppendUint(b, id.Connection)
	return fastmsgpack.AppendUint(b, id.Channel)
}

// messageRefFields is the number of elements that appendNamed writes.
const messageRefFields = 4

func appendNamed(b []byte, n *MessageRef) []byte {
	b = fastmsgpack.AppendUint(b, n.Epoch)
	b = fastmsgpack.AppendUint(b, n.Seq)
	b = appendOrigin(b, &n.Origin)
	return fastmsgpack.AppendUint(b, n.Number)
}

func appendConsumer(b []byte, c *Consumer) []byte {
	// Ten fields, from ID to Channel, precede the Rank.
	fields := 10 + turnFields
	if c.Credited {
		fields++
	}
	b = fastmsgpack.AppendArray(b, fields)
	b = fastmsgpack.AppendUint(b, c.ID)
	b = fastmsgpack.AppendUint(b, c.Call)
	b = fastmsgpack.AppendString(b, c.Tag)
	b = fastmsgpack.AppendUint(b, uint64(c.Prefetch))
	b = fastmsgpack.AppendBool(b, c.NoAck)
	b = fastmsgpack.AppendBool(b, c.Exclusive)
	b = fastmsgpack.AppendInt(b, int64(c.Priority))
	b = fastmsgpack.AppendBytes(b, c.Args)
	b = fastmsgpack.AppendUint(b, c.Connection)
	b = fastmsgpack.AppendUint(b, c.Channel)
	b = appendTurn(b, c.Rank)
	if c.Credited {
		b = fastmsgpack.AppendUint(b, c.Quota)
	}
	return b
}

// turnFields is the number of elements that appendTurn writes.
const turnFields = 4

func appendTurn(b []byte, t ConsumerRank) []byte {
	b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, t.Registered.Epoch), t.Registered.Count)
	return fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, t.Activated.Epoch), t.Activated.Count)
}
