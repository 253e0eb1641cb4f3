package fair

// flightTime is how many nanoseconds data may wait in the network's buffers, beyond the time that the way takes.
const flightTime = 250e6

// leastFlight lets two of the smallest writes be on their way.
const leastFlight = 2 * LeastWrite

// TCPStats is what the kernel knows of a connection.
type TCPStats struct {
	Unacknowledged int   // bytes that were written, and have not reached the other computer
	RoundTrip      int64 // the shortest that was seen, in nanoseconds
	Segment        int   // bytes of a full packet
	// Packets are those with data since the connection began, and Lost those that had to be sent again. Arrived is in bytes.
	Packets, Lost uint32
	Arrived       uint64
}

// Flight limits the bytes on their way to what the link carries in flightTime. TCP alone fills every buffer of a narrow link, and
// heartbeats would wait there for seconds. The limit grows with what arrives, and shrinks only when something arrives late.
// The zero value has the least limit.
type Flight struct {
	limit, least     int64
	written, arrived int64
	// The present period of measurement began at this time and with these counts.
	began, writtenThen, arrivedThen int64
}

// Wrote counts bytes that the kernel has taken.
func (f *Flight) Wrote(bytes int) { f.written += int64(bytes) }

// Arrived is how many bytes have reached the other computer, as of the last sample.
func (f *Flight) Arrived() int64 { return f.arrived }

// allowed is how many bytes may be in flight.
func (f *Flight) allowed() int64 { return max(f.limit, f.least, leastFlight) }

// Full reports whether, for all that is known, only urgent frames may be written.
func (f *Flight) Full() bool { return f.written-f.arrived >= f.allowed() }

// Due reports whether Observe must be called before the next write: the link seems full, or the period of measurement may be over.
func (f *Flight) Due(now int64) bool { return f.Full() || now-f.began >= flightTime }

// Write is the most to write at a time, a power of two.
func (f *Flight) Write() int {
	write := LeastWrite
	for write < MostWrite && int64(write)*4 <= f.allowed() {
		write *= 2
	}
	return write
}

// Observe takes the kernel's figures at the time now, in nanoseconds. Within a period of measurement, the limit only grows, to the bytes that have
// arrived in it. At the end of a period, the limit becomes what the link has carried, if that is more, or if bytes from before the period are still
// in flight.
func (f *Flight) Observe(now int64, s TCPStats) {
	f.least = 2 * int64(s.Segment) // the other computer delays its acknowledgement of a single packet
	f.arrived = max(f.arrived, f.written-int64(s.Unacknowledged))
	carried, took, period := f.arrived-f.arrivedThen, now-f.began, flightTime+2*s.RoundTrip
	if took < period {
		f.limit = max(f.limit, carried)
		return
	}
	carried = int64(float64(carried) * float64(period) / float64(took))
	if late := f.arrived < f.writtenThen; late || carried > f.limit {
		f.limit = carried
	}
	f.began, f.writtenThen, f.arrivedThen = now, f.written, f.arrived
}
