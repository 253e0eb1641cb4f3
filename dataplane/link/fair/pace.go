package fair

// The bounds of a Pace, in bytes. Below LeastWrite, the overhead of each write dominates; above MostWrite, larger writes are no faster.
const (
	LeastWrite = 16 << 10
	MostWrite  = 256 << 10
)

const (
	writeTime = 2e6  // nanoseconds that a write should take on the wire
	paceTime  = 20e6 // nanoseconds over which the rate is measured
	// maxDeliveryFactor is by what factor the kernel's delivery rate may raise the measured rate; see Adapt.
	maxDeliveryFactor = 16
)

// Pace measures a link's rate, and derives how many bytes to write at a time, so that urgent frames never wait long behind a write. The
// zero value starts with MostWrite.
type Pace struct {
	write int
	bytes int
	time  int64
}

// Write is how many bytes to write at a time, a power of two.
func (p *Pace) Write() int {
	if p.write == 0 {
		return MostWrite
	}
	return p.write
}

// Wrote records a write that took so many nanoseconds and followed the previous write without a pause. A write below the present size restarts the
// measurement, because the sender and not the link has limited it. enough is true when the caller should call Adapt.
func (p *Pace) Wrote(bytes int, nanoseconds int64) (enough bool) {
	if bytes < p.Write() {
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
func (p *Pace) Adapt(delivered uint64) {
	rate := int64(p.bytes) * 1e9 / max(p.time, 1)
	rate = max(rate, int64(min(delivered, uint64(maxDeliveryFactor*rate))))
	p.write = LeastWrite
	for p.write < MostWrite && int64(p.write)*2 <= rate*writeTime/1e9 {
		p.write *= 2
	}
	p.Idle()
}

// Idle discards the present measurement. It is called when there was nothing to write, because the measured time then says nothing about
// the link.
func (p *Pace) Idle() { p.bytes, p.time = 0, 0 }
