package fair

// The bounds of a WriteSizer, in bytes. Below MinWrite, the overhead of each write dominates; above MaxWrite, larger writes are no faster.
const (
	MinWrite = 16 << 10
	MaxWrite = 256 << 10
)

const (
	writeTime = 2e6  // nanoseconds that a write should take on the wire
	paceTime  = 20e6 // nanoseconds over which the rate is measured
	// maxDeliveryFactor is by what factor the kernel's delivery rate may raise the measured rate; see Adapt.
	maxDeliveryFactor = 16
)

// WriteSizer measures a link's rate, and derives how many bytes to write at a time, so that urgent frames never wait long behind a write. The
// zero value starts with MaxWrite.
type WriteSizer struct {
	write int
	bytes int
	time  int64
}

// WriteSize is how many bytes to write at a time, a power of two.
func (p *WriteSizer) WriteSize() int {
	if p.write == 0 {
		return MaxWrite
	}
	return p.write
}

// Wrote records a write that took so many nanoseconds and followed the previous write without a pause. A write below the present size restarts the
// measurement, because the sender and not the link has limited it. enough is true when the caller should call Adapt.
func (p *WriteSizer) Wrote(bytes int, nanoseconds int64) (enough bool) {
	if bytes < p.WriteSize() {
		p.Idle()
		return false
	}
	p.bytes += bytes
	p.time += nanoseconds
	return p.time >= paceTime
}

// Adapt sets the size of writes to what the link carries in writeTime, and restarts the measurement. delivered is the rate at which data reaches the
// other computer, in bytes per second, or 0 if the kernel does not know it. If that rate is higher than the rate of the writes, a busy node and not
// the link has held them up, and smaller writes would only add work. It counts up to maxDeliveryFactor times the measured rate, because behind a
// proxy the kernel sees only the way to the proxy.
func (p *WriteSizer) Adapt(delivered uint64) {
	rate := int64(p.bytes) * 1e9 / max(p.time, 1)
	rate = max(rate, int64(min(delivered, uint64(maxDeliveryFactor*rate))))
	p.write = MinWrite
	for p.write < MaxWrite && int64(p.write)*2 <= rate*writeTime/1e9 {
		p.write *= 2
	}
	p.Idle()
}

// Idle discards the present measurement. It is called when there was nothing to write, because the measured time then says nothing about
// the link.
func (p *WriteSizer) Idle() { p.bytes, p.time = 0, 0 }
