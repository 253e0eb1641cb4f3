package fair

// This file limits the bytes in flight: those that were written to a link and have not arrived. A byte has arrived when the other
// computer's TCP has acknowledged it. The limit is measured over periods of flightTime plus two round trips.

// flightTime is how many nanoseconds data may wait in the network's buffers, in addition to the round trips.
const flightTime = 250e6

// While a link drops packets, TCP may slow down to a trickle at any moment, and heartbeats then wait behind all bytes that the kernel has.
// So data may then wait only for lossyFlightTime. That applies from a period in which lossyShare of the packets, and at least lossyPackets,
// were lost, until none has been lost for lossMemory.
const (
	lossyFlightTime = flightTime / 10
	lossyPackets    = 4
	lossMemory      = 5e9
)

// leastFlight lets two of the smallest writes be in flight.
const leastFlight = 2 * MinWrite

// TCPStats is what the kernel knows of a connection.
type TCPStats struct {
	Unacknowledged int   // bytes that were written, and have not reached the other computer
	RoundTrip      int64 // the shortest that was seen, in nanoseconds
	Segment        int   // bytes of a full packet
	// Packets counts the data packets since the connection began, and Lost those that had to be sent again. Arrived counts the acknowledged
	// bytes.
	Packets, Lost uint32
	Arrived       uint64
	// PacingRate is how many bytes a second TCP allows itself to send; 0 if that is unknown.
	PacingRate uint64
}

// PacedTooSlowly reports whether TCP's own pacing would take more than twice the time that an InFlightLimiter allows to send the bytes that wait.
func (s TCPStats) PacedTooSlowly() bool {
	seconds := float64(2*(flightTime+2*s.RoundTrip)) / 1e9
	return s.PacingRate > 0 && float64(s.Unacknowledged) > float64(s.PacingRate)*seconds
}

// InFlightLimiter limits the bytes in flight to what the link carries in flightTime. TCP alone fills every buffer of a slow link, and heartbeats
// would wait there for seconds. The limit grows with the bytes that arrive, and shrinks only when bytes arrive late. The zero value has the
// lowest limit.
type InFlightLimiter struct {
	limit, least     int64
	written, arrived int64
	// The present period of measurement began at this time and with these counts.
	began, writtenThen, arrivedThen int64
	packetsThen, lostThen           uint32
	// lossyUntil is the time at which the link no longer counts as dropping packets, and lost is TCP's count at the last sample.
	lossyUntil int64
	lost       uint32
	// share is the part of limit that may be in flight while the link drops packets; 0 while it does not.
	share float64
}

// Wrote counts bytes that the kernel has taken.
func (f *InFlightLimiter) Wrote(bytes int) { f.written += int64(bytes) }

// Arrived is how many bytes have reached the other computer, as of the last sample.
func (f *InFlightLimiter) Arrived() int64 { return f.arrived }

// allowed is how many bytes may be in flight.
func (f *InFlightLimiter) allowed() int64 {
	limit := f.limit
	if f.share > 0 {
		limit = int64(float64(limit) * f.share)
	}
	return max(limit, f.least, leastFlight)
}

// Full reports whether so many bytes were in flight at the last sample, or were written since, that only urgent frames may be written.
func (f *InFlightLimiter) Full() bool { return f.written-f.arrived >= f.allowed() }

// Due reports whether the caller must take a new sample and call Observe before the next write: the link seems full, or the period of
// measurement may be over.
func (f *InFlightLimiter) Due(now int64) bool { return f.Full() || now-f.began >= flightTime }

// WriteSize is the most to write at a time, a power of two.
func (f *InFlightLimiter) WriteSize() int {
	write := MinWrite
	for write < MaxWrite && int64(write)*4 <= f.allowed() {
		write *= 2
	}
	return write
}

// Observe takes the kernel's figures at the time now, in nanoseconds. Within a period of measurement, the limit only grows, to the bytes that have
// arrived in it. At the end of a period, the limit becomes what the link has carried, if that is more, or if bytes from before the period are still
// in flight.
func (f *InFlightLimiter) Observe(now int64, s TCPStats) {
	f.least = 2 * int64(s.Segment) // the other computer delays its acknowledgement of a single packet
	f.arrived = max(f.arrived, f.written-int64(s.Unacknowledged))
	f.noteLosses(now, s)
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
	f.packetsThen, f.lostThen = s.Packets, s.Lost
}

// noteLosses sets the share of the limit that may be in flight. Only the allowance for waiting in buffers is reduced, not the bytes that a
// long round trip needs.
func (f *InFlightLimiter) noteLosses(now int64, s TCPStats) {
	packets, lost := int32(s.Packets-f.packetsThen), int32(s.Lost-f.lostThen)
	begins := lost >= lossyPackets && float64(lost) >= lossyShare*float64(packets)
	continues := now < f.lossyUntil && s.Lost != f.lost
	if begins || continues {
		f.lossyUntil = now + lossMemory
	}
	f.lost, f.share = s.Lost, 0
	if now < f.lossyUntil {
		f.share = float64(lossyFlightTime+2*s.RoundTrip) / float64(flightTime+2*s.RoundTrip)
	}
}
