package gm

import (
	"math"
	"strings"

	"warren/dataplane/base/fastmsgpack"
)

// reader decodes the fields of a frame, and checks their limits. It allocates nothing unless the frame is malformed.
type reader struct{ fastmsgpack.Reader }

func newReader(b []byte) reader { return reader{fastmsgpack.NewReader(b)} }

func (r *reader) node() string {
	name := r.String()
	if len(name) > maxNode {
		r.Fail("node name too long")
		return ""
	}
	return name
}

// array reads the head of an array of groups of `per` elements and returns the number of groups.
func (r *reader) array(per int) int {
	n := r.Array()
	if n > maxSenders*3 || n%per != 0 { // a group has at most three elements
		r.Fail("array length")
		return 0
	}
	return n / per
}

// ref names a sender as a frame does: by index in the frame's view, or in full. The name aliases the frame.
type ref struct {
	index     int    // -1 if the sender is named in full
	node      string // with inc and join: the Member's Node, Incarnation and JoinIndex
	inc, join uint64
}

// member reads a sender that is named in full.
func (r *reader) member() ref {
	if r.array(3) != 1 {
		r.Fail("member expected")
		return ref{index: -1}
	}
	return ref{index: -1, node: r.node(), inc: r.Uint(), join: r.Uint()}
}

// ref reads a sender that is named either by its index in the view, or in full.
func (r *reader) ref() ref {
	if r.AtArray() {
		return r.member()
	}
	i := r.Uint()
	if i >= maxSenders {
		r.Fail("member index")
		return ref{}
	}
	return ref{index: int(i)}
}

func (f ref) member() Member {
	return Member{Node: strings.Clone(f.node), Incarnation: f.inc, JoinIndex: f.join}
}

func (f ref) is(m Member) bool {
	return f.join == m.JoinIndex && f.inc == m.Incarnation && f.node == m.Node
}

// item is one element of a list in a frame: a sender and one or two numbers. In a Progress, a and b are the numbers up to which the
// sender's messages are received and persisted. a is the stable number in a Stable or Start, and the received number in a Resume. In a
// Closing, a and b are the minimum and the maximum.
type item struct {
	ref  ref
	a, b uint64
}

// parsed is a decoded frame. The trailing comments name the frame types that set each field. A parsed is reused, so its items, body and
// names are valid only until the next parse.
type parsed struct {
	typ     frameType
	view    uint64
	ref     ref    // Data, Fragment
	num     uint64 // Data, Fragment
	class   Class
	total   uint64 // Fragment
	offset  uint64
	body    []byte // Data, Fragment; Batch: its messages, one after the other
	count   int    // Batch
	session uint64 // Credit, Resume, Start
	flag    bool   // Resume: fresh; Start: again
	amount  uint64 // Resume: window; Credit: returned
	items   []item
	closed  item   // Data of classClosed: the closed sender, with its last number in a
	raw     []byte // the whole frame
}

// parse decodes a whole frame into p, and returns why it is malformed, or "". It skips any bytes after the fields of this version, because
// later versions may append fields.
func (p *parsed) parse(frame []byte, maxMessage int) string {
	r := newReader(frame)
	if v := r.Uint(); r.Err() == nil && v != wireVersion {
		return "unknown format version"
	}
	*p = parsed{typ: frameType(min(r.Uint(), math.MaxUint8)), view: r.Uint(), items: p.items[:0], raw: frame}
	if r.Err() == nil && p.view == 0 {
		return "view 0"
	}
	switch p.typ {
	case frameData, frameFragment:
		p.parseData(&r, uint64(maxMessage))
	case frameBatch:
		p.parseBatch(&r, uint64(maxMessage))
	case frameProgress:
		p.parseItems(&r, 3, reader.indexRef)
	case frameStable:
		p.parseItems(&r, 2, reader.anyRef)
	case frameCredit:
		p.session, p.amount = r.Uint(), r.Uint()
	case frameResume:
		p.session, p.flag, p.amount = r.Uint(), r.Bool(), r.Uint()
		p.parseItems(&r, 2, reader.fullRef)
	case frameStart:
		p.session, p.flag = r.Uint(), r.Bool()
		p.parseItems(&r, 2, reader.fullRef)
	case frameClosing:
		p.parseItems(&r, 3, reader.fullRef)
	default:
		r.Fail("unknown frame type")
	}
	if err := r.Err(); err != nil {
		return err.Error()
	}
	return ""
}

// anyRef, fullRef and indexRef read a sender for parseItems: in either form, only in full, or only by index. They return the advanced
// reader.
func (r reader) anyRef() (ref, reader)  { f := r.ref(); return f, r }
func (r reader) fullRef() (ref, reader) { f := r.member(); return f, r }
func (r reader) indexRef() (ref, reader) {
	f := r.ref()
	if f.index < 0 {
		r.Fail("member index expected")
	}
	return f, r
}

// parseItems reads a list into p.items. Each item has per elements: a sender, which name reads, and one or two numbers.
func (p *parsed) parseItems(r *reader, per int, name func(reader) (ref, reader)) {
	n := r.array(per)
	for i := 0; i < n && r.Err() == nil; i++ {
		var it item
		it.ref, *r = name(*r)
		it.a = r.Uint()
		if per == 3 {
			it.b = r.Uint()
		}
		p.items = append(p.items, it)
	}
}

// parseBatch validates every message of a Batch. onBatch reads them again from body.
func (p *parsed) parseBatch(r *reader, maxMessage uint64) {
	p.ref, p.num = r.ref(), r.Uint()
	p.count = r.array(2)
	p.body = p.raw[r.Offset():]
	for i := 0; i < p.count && r.Err() == nil; i++ {
		if c := r.Uint(); c > uint64(Barrier) {
			r.Fail("unknown message class in a batch")
		}
		if uint64(len(r.Bytes())) > maxMessage {
			r.Fail("message too large")
		}
	}
	if r.Err() == nil && (p.count == 0 || p.num == 0 || p.num+uint64(p.count) < p.num) {
		r.Fail("invalid message numbers in a batch")
	}
}

// parseData reads and validates a Data or Fragment frame, including the body of a SenderClosed.
func (p *parsed) parseData(r *reader, maxMessage uint64) {
	p.ref, p.num = r.ref(), r.Uint()
	c := r.Uint()
	if p.typ == frameFragment {
		p.total, p.offset = r.Uint(), r.Uint()
	}
	p.body = r.Bytes()
	p.class = Class(c)
	switch {
	case r.Err() != nil:
	case c > uint64(classClosed):
		r.Fail("unknown class")
	case p.num == 0:
		r.Fail("message number 0")
	case p.typ == frameData:
		if uint64(len(p.body)) > maxMessage {
			r.Fail("message too large")
		}
	case p.total > maxMessage:
		r.Fail("message too large")
	case len(p.body) == 0 || p.offset >= p.total || uint64(len(p.body)) > p.total-p.offset:
		r.Fail("fragment out of bounds")
	case p.class == classClosed:
		r.Fail("fragment of SenderClosed")
	}
	if r.Err() == nil && p.class == classClosed {
		b := newReader(p.body)
		p.closed = item{ref: b.member(), a: b.Uint()}
		if b.Err() != nil {
			r.Fail("SenderClosed: " + b.Err().Error())
		}
	}
}
