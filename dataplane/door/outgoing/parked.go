package outgoing

import (
	"container/list"
	"context"
	"hash/maphash"
	"strings"
	"sync/atomic"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/message"
	"warren/metadata/base/clock"
)

// This file has the two forms in which a node holds messages for its clients. A SharedMessage is in memory, and is charged to the memory
// pool of its class, which is small or large by the size of the body. A ParkedMessage may be moved by the Pager to the spool, a store on
// disk, and read back later.

// SharedMessage is a reference-counted message whose memory is charged once, however many connections hold it.
type SharedMessage struct {
	Message message.Message
	pager   *Pager
	holders atomic.Int64
	parked  *ParkedMessage // under the pager's lock
}

// Share charges a message to its memory pool. The caller is its first holder.
func (p *Pager) Share(m message.Message) *SharedMessage {
	p.pools[classOf(&m)].Add(sizeOf(&m))
	return p.newShared(m)
}

// newShared wraps a message whose memory is counted in its pool already. The caller is its first holder.
func (p *Pager) newShared(m message.Message) *SharedMessage {
	s := &SharedMessage{Message: m, pager: p}
	s.holders.Store(1)
	return s
}

// Retain adds a holder. Only a holder may call it.
func (s *SharedMessage) Retain() { s.holders.Add(1) }

// Release removes a holder. The last one gives the message's memory back to its pool.
func (s *SharedMessage) Release() {
	if s.holders.Add(-1) == 0 {
		s.pager.pools[classOf(&s.Message)].Release(sizeOf(&s.Message))
	}
}

// ParkedMessage is a reference-counted message that waits for its client, and that the pager may move to the spool on disk meanwhile. Its fields
// are guarded by the pager's lock, or never change.
type ParkedMessage struct {
	pager *Pager
	head  message.Message // without properties and body
	class int
	size  int64
	key   fingerprint // zero unless ParkOnce has made it

	holders int
	shared  *SharedMessage // the copy in memory; nil if the message is only in the spool
	place   *list.Element  // in Pager.parked
	stored  []spool.Extent // the properties and the body in the spool; nil if never written
}

// Park registers a message that may have to wait for a long time. The caller is its first holder.
func (p *Pager) Park(m message.Message) *ParkedMessage { return p.Share(m).Park() }

// Park turns the caller's reference to s into a reference to a ParkedMessage, which the pager may move to the spool. All callers that park
// the same s get the same ParkedMessage.
func (s *SharedMessage) Park() *ParkedMessage {
	p := s.pager
	p.mu.Lock()
	k := s.parked
	if k != nil && k.holders > 0 {
		k.holders++
		p.mu.Unlock()
		s.Release()
		return k
	}
	m := &s.Message
	k = &ParkedMessage{pager: p, head: *m, class: classOf(m), size: sizeOf(m), holders: 1}
	k.head.Properties, k.head.Body = nil, nil
	// Without a copy, the names would keep alive the buffer in which the message arrived.
	k.head.Exchange, k.head.RoutingKey = strings.Clone(m.Exchange), strings.Clone(m.RoutingKey)
	k.attachInMemory(s)
	p.mu.Unlock()
	return k
}

// attachInMemory makes s the copy of k in memory, and puts k at the end of the pager's list. k takes over one hold on s. The caller holds
// the pager's lock.
func (k *ParkedMessage) attachInMemory(s *SharedMessage) {
	k.shared, s.parked = s, k
	k.place = k.pager.parked[k.class].PushBack(k)
}

// A fingerprint identifies a message's content, using hashes with secret seeds.
type (
	seeds       [2]maphash.Seed
	fingerprint struct {
		exchange, routingKey string
		expiry               clock.Even
		persistent           bool
		properties, body     [2]uint64
	}
)

func newSeeds() seeds { return seeds{maphash.MakeSeed(), maphash.MakeSeed()} }

// sum returns a hash of 128 bits, which a client cannot predict.
func (s seeds) sum(b []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(s[0], b), maphash.Bytes(s[1], b)}
}

// ParkOnce is like Park, for a message that other clients may have read separately. Equal messages are stored only once.
func (p *Pager) ParkOnce(m message.Message) *ParkedMessage {
	key := fingerprint{m.Exchange, m.RoutingKey, m.Expiry, m.Persistent, p.seeds.sum(m.Properties), p.seeds.sum(m.Body)}
	p.mu.Lock()
	k := p.byFingerprint[key]
	if k != nil {
		k.holders++
	}
	p.mu.Unlock()
	if k != nil {
		return k
	}
	k = p.Park(m)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byFingerprint[key] == nil {
		p.byFingerprint[key], k.key = k, key
	}
	return k
}

// Bytes is the length of the message's properties and body.
func (k *ParkedMessage) Bytes() int64 { return k.size - overhead }

// Get returns the message if it is in memory, and otherwise nil. The caller becomes a holder of the result.
func (k *ParkedMessage) Get() *SharedMessage {
	k.pager.mu.Lock()
	defer k.pager.mu.Unlock()
	if k.shared != nil {
		k.shared.Retain()
	}
	return k.shared
}

// Load is Get, but waits for room and reads the spool if need be. It fails if ctx ends, or the disk has lost the message.
func (k *ParkedMessage) Load(ctx context.Context, who string) (*SharedMessage, error) {
	if s := k.Get(); s != nil {
		return s, nil
	}
	p := k.pager
	pool := p.pools[k.class]
	if err := pool.Take(ctx, k.size, who); err != nil {
		return nil, err
	}
	if s := k.Get(); s != nil { // another holder has loaded it meanwhile
		pool.Release(k.size)
		return s, nil
	}
	m, err := k.read()
	if err != nil {
		pool.Release(k.size)
		return nil, err
	}
	s := p.newShared(m)
	p.mu.Lock()
	defer p.mu.Unlock()
	if k.shared == nil {
		s.Retain()
		k.attachInMemory(s)
	}
	return s, nil
}

// LoadPart reads a part of the body from the spool, once its pool has room: at least n bytes starting at from, or all the rest. The part is
// rounded to whole pieces, and at is its position in the body. The result contains only a body. Get must have returned nil.
func (k *ParkedMessage) LoadPart(ctx context.Context, from, n int64, who string) (s *SharedMessage, at int64, err error) {
	p := k.pager
	p.mu.Lock()
	body := k.stored[1]
	p.mu.Unlock()
	first, last := from/spool.PieceSize, (from+n-1)/spool.PieceSize
	at = first * spool.PieceSize
	size := min((last+1)*spool.PieceSize, body.Size()) - at
	pool := p.pools[k.class]
	if err := pool.Take(ctx, size, who); err != nil {
		return nil, 0, err
	}
	defer pool.Release(size) // this only reserved room for the read; Share charges the part anew
	part, err := body.Read(int(first), make([]byte, size))
	if err != nil {
		return nil, 0, err
	}
	return p.Share(message.Message{Body: part}), at, nil
}

// read reads the whole message back from the spool, without counting its memory.
func (k *ParkedMessage) read() (m message.Message, err error) {
	k.pager.mu.Lock()
	stored := k.stored
	k.pager.mu.Unlock()
	m = k.head
	for i, to := range [...]*[]byte{&m.Properties, &m.Body} {
		if *to, err = stored[i].Read(0, make([]byte, stored[i].Size())); err != nil {
			return m, err
		}
	}
	return m, nil
}

// Retain adds a holder. Only a holder may call it.
func (k *ParkedMessage) Retain() {
	k.pager.mu.Lock()
	defer k.pager.mu.Unlock()
	k.holders++
}

// Release removes a holder. The last one frees the message's memory, and leaves its disk space for Pager.Run to free, so Release
// never waits for the disk.
func (k *ParkedMessage) Release() {
	p := k.pager
	p.mu.Lock()
	var s *SharedMessage
	k.holders--
	if k.holders == 0 {
		s = k.detachInMemory()
		if p.byFingerprint[k.key] == k {
			delete(p.byFingerprint, k.key)
		}
		if k.stored != nil {
			p.unused = append(p.unused, k.stored...)
			p.Wake()
		}
	}
	p.mu.Unlock()
	if s != nil {
		s.Release()
	}
}

// detachInMemory detaches k's copy in memory and returns it, or nil if there is none. The caller holds the pager's lock, and releases the
// result.
func (k *ParkedMessage) detachInMemory() *SharedMessage {
	s := k.shared
	if s != nil {
		k.pager.parked[k.class].Remove(k.place)
		k.shared, k.place = nil, nil
	}
	return s
}

// pageOut moves the oldest parked message of a class out of memory, and writes it to the spool unless it is already there. It returns false
// if there is no such message, or the write fails.
func (p *Pager) pageOut(class int) bool {
	p.mu.Lock()
	oldest := p.parked[class].Front()
	if oldest == nil {
		p.mu.Unlock()
		return false
	}
	k := oldest.Value.(*ParkedMessage)
	k.holders++ // keeps k alive during the write, which is done without the lock
	m, stored := &k.shared.Message, k.stored
	p.mu.Unlock()
	defer k.Release()
	if stored == nil {
		properties, err := p.put(m.Properties)
		if err != nil {
			return false
		}
		body, err := p.put(m.Body)
		if err != nil {
			p.spool.Free(properties)
			return false
		}
		stored = []spool.Extent{properties, body}
	}
	p.mu.Lock()
	k.stored = stored
	s := k.detachInMemory()
	p.mu.Unlock()
	s.Release()
	return true
}

// freeUnused gives back the disk space of the parked messages that have lost their last holder.
func (p *Pager) freeUnused() {
	p.mu.Lock()
	unused := p.unused
	p.unused = nil
	p.mu.Unlock()
	for _, e := range unused {
		p.spool.Free(e)
	}
}
