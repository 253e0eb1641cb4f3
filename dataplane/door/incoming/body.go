package incoming

import (
	"context"
	"errors"
	"io"
	"math"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/memory/bigcopy"
)

const (
	// overhead is the memory that is charged for a body in addition to its bytes. It is also the minimum charge for a piece in the spool.
	overhead = 512
	// Read reads at least minRead bytes at a time, and at most maxRead unless their memory is counted already.
	minRead = 2 << 10
	maxRead = 32 << 10
)

// UnknownSize is the size of a body that its client has not announced.
const UnknownSize = -1

// ErrAlarm says that a body stays in the spool, because an alarm blocks its publisher.
var ErrAlarm = errors.New("an alarm blocks the publisher")

// Body collects the body of a message while it arrives. If the memory pool is full, its beginning is moved to the spool on disk. It
// allocates at most eight times the bytes received, so announcing a large body costs little. One goroutine at a time uses it.
//
// Its methods return the error of the caller's reader, or ErrAlarm. Any other error means that the connection is ending, and its client has
// been told why.
type Body struct {
	account *Account
	size    int64          // the announced size, or UnknownSize
	spooled []spool.Extent // the beginning of the body
	onDisk  int64          // the bytes of spooled
	tail    []byte         // the rest of the body, in memory; the account counts its capacity
	charged int64          // the bytes that count as unfinished; see Account.charge
}

// Begin starts a body whose announced size is given in bytes, or is UnknownSize. The body ends with Take, TryTake or Free, or with the
// account.
func (a *Account) Begin(size int64) *Body {
	b := &Body{account: a, size: size, charged: overhead}
	a.tryReserve(overhead, math.MaxInt64) // cannot fail without a limit
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.bodies == nil {
		a.bodies = map[*Body]struct{}{}
	}
	a.bodies[b], a.unfinished = struct{}{}, a.unfinished+overhead
	return b
}

// length returns how many bytes have come.
func (b *Body) length() int64 { return b.onDisk + int64(len(b.tail)) }

// charge counts more unfinished bytes for the connection, and ends the connection if it has too many.
func (b *Body) charge(bytes int) error {
	b.charged += int64(bytes)
	err := b.account.charge(int64(bytes))
	if err != nil {
		b.account.from.Refuse(err)
	}
	return err
}

// Append adds a copy of p.
func (b *Body) Append(p []byte) error {
	if err := b.charge(len(p)); err != nil {
		return err
	}
	if !b.makeRoom(len(p), allowance) {
		return b.appendWithoutRoom(p)
	}
	b.tail = bigcopy.Append(b.tail, p)
	return nil
}

// Receive adds n bytes, which read has to fill in. If memory has room, read writes straight into the body.
func (b *Body) Receive(n int, read func([]byte) error) error {
	if err := b.charge(n); err != nil {
		return err
	}
	if b.makeRoom(n, allowance) {
		b.tail = b.tail[:len(b.tail)+n]
		return read(b.tail[len(b.tail)-n:])
	}
	p := make([]byte, n)
	if err := read(p); err != nil {
		return err
	}
	return b.appendWithoutRoom(p)
}

// Read reads a whole body of a known size from r, and returns it as Body.Take does. Memory is taken as the bytes come.
func (a *Account) Read(r io.Reader, size int64) ([]byte, error) {
	b := a.Begin(size)
	defer b.Free()
	read := func(p []byte) error { _, err := io.ReadFull(r, p); return err }
	for b.length() < size {
		n := max(int64(cap(b.tail)-len(b.tail)), min(b.length(), maxRead), minRead)
		if err := b.Receive(int(min(n, size-b.length())), read); err != nil {
			return nil, err
		}
	}
	return b.Take()
}

// growth returns by how much the tail's capacity has to grow for n more bytes, with a reserve for later ones.
func (b *Body) growth(n int) int64 {
	need := int64(len(b.tail) + n)
	if b.size == UnknownSize {
		return max(need, min(2*need, b.account.intake.cfg.MaxMessageSize-b.onDisk)) - int64(cap(b.tail))
	}
	return bigcopy.NextBufferSize(need, b.size-b.onDisk) - int64(cap(b.tail))
}

// grow enlarges the tail's capacity by bytes that the account has counted already.
func (b *Body) grow(by int64) {
	b.tail = bigcopy.Append(make([]byte, 0, int64(cap(b.tail))+by), b.tail)
}

// makeRoom reports whether n more bytes fit into the tail, and grows the tail if the account gets the memory without waiting. allowed is
// how much memory the connection may hold even while the pool is full.
func (b *Body) makeRoom(n int, allowed int64) bool {
	if len(b.tail)+n <= cap(b.tail) {
		return true
	}
	by := b.growth(n)
	if !b.account.tryReserve(by, allowed) {
		return false
	}
	b.grow(by)
	return true
}

// appendWithoutRoom adds p when the pool has no room for it. It moves the body to the spool if it can. Otherwise it uses the connection's
// larger allowance, and beyond that waits for memory or disk space.
func (b *Body) appendWithoutRoom(p []byte) error {
	spooled := func() bool { return b.spool(p) }
	if spooled() {
		return b.charge(max(0, overhead-len(p)))
	}
	if !b.makeRoom(len(p), allowanceWithoutDisk+overhead) {
		by := b.growth(len(p))
		// awaitMemory keeps trying the spool. It returns false if the spool has taken p, and the cause is then nil, or if the connection
		// has ended.
		if !b.account.awaitMemory(by, spooled) {
			return context.Cause(b.account.ctx)
		}
		b.grow(by)
	}
	b.tail = bigcopy.Append(b.tail, p)
	return nil
}

// spool writes the tail and then p to the spool, and frees the tail's memory. If the disk does not take both, it changes nothing
// and returns false.
func (b *Body) spool(p []byte) bool {
	before := len(b.spooled)
	for _, part := range [...][]byte{b.tail, p} {
		if len(part) == 0 {
			continue
		}
		e, err := b.account.intake.cfg.Spool.Put(part)
		if err != nil {
			b.freeExtents(before)
			return false
		}
		b.spooled = append(b.spooled, e)
	}
	b.account.releaseMemory(int64(cap(b.tail)))
	b.onDisk, b.tail = b.length()+int64(len(p)), nil
	return true
}

// freeExtents frees the body's extents in the spool, except for the first keep.
func (b *Body) freeExtents(keep int) {
	for _, e := range b.spooled[keep:] {
		b.account.intake.cfg.Spool.Free(e)
	}
	b.spooled = b.spooled[:keep]
}

// End says that the body is complete, although it may not be taken yet. It stops counting towards the connection's unfinished
// bytes, so the caller has to bound the number of such bodies.
func (b *Body) End() {
	_ = b.account.charge(-b.charged) // an error here is caused by other bodies
	b.charged = 0
}

// MoveToSpool moves the body to the spool before a long wait, because in memory it could prolong the very alarm that it waits for. It does nothing
// and returns false if the pool has room, or the disk has none.
func (b *Body) MoveToSpool() bool { return b.account.intake.cfg.Pool.Full() && b.spool(nil) }

// Take returns the whole body and frees what the Body has held. If a part is in the spool, Take waits while an alarm blocks the
// publisher.
func (b *Body) Take() ([]byte, error) {
	for {
		whole, err := b.TryTake()
		if !errors.Is(err, ErrAlarm) {
			return whole, err
		}
		b.MoveToSpool()
		b.account.from.AwaitAlarm()
	}
}

// TryTake is like Take, but returns ErrAlarm instead of waiting. After any error, the body still has to be freed.
func (b *Body) TryTake() (whole []byte, err error) {
	whole = b.tail
	if b.onDisk > 0 {
		whole, err = b.load()
	} else if cap(whole) > len(whole)+len(whole)/8 { // drop spare capacity, because queues account only for the length
		whole = bigcopy.Append(nil, whole)
	}
	if err == nil {
		b.Free()
	}
	return whole, err
}

// load reads the spooled part back, and returns it joined with the tail. The node loads one body at a time and checks its memory first,
// because reading from disk can fill memory faster than any client, and before the periodic alarm check notices. load returns ErrAlarm
// during an alarm.
func (b *Body) load() ([]byte, error) {
	in, ctx := b.account.intake, b.account.ctx
	select {
	case in.loading <- struct{}{}:
		defer func() { <-in.loading }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if in.cfg.Measure != nil {
		in.cfg.Measure()
	}
	if b.account.from.IsBlockedByAlarm() {
		return nil, ErrAlarm
	}
	whole := make([]byte, b.onDisk, b.length())
	rest := whole
	for _, e := range b.spooled {
		if _, err := e.Read(0, rest); err != nil {
			b.account.from.Refuse(err)
			return nil, err
		}
		rest = rest[e.Size():]
	}
	return bigcopy.Append(whole, b.tail), nil
}

// Free gives the body's memory and disk space back. b may be nil, or have ended already.
func (b *Body) Free() {
	if b == nil || b.account == nil {
		return
	}
	a := b.account
	b.End()
	b.freeExtents(0)
	a.releaseMemory(overhead + int64(cap(b.tail)))
	*b = Body{}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.bodies, b)
}
