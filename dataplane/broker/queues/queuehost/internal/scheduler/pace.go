package scheduler

import "time"

// Pace is a rate limiter that keeps senders below a throughput in bytes per second. The throughput may change at any time, and 0 means no
// limit. A sender books its bytes, and may send them once enough time has passed for all earlier bookings. Idle time earns no credit. A
// Pace has no clock and no lock.
type Pace struct {
	booked, elapsedBytes float64   // all bytes booked, and those whose time has passed
	at                   time.Time // when elapsedBytes was last updated
}

// Turn is the sum of the bookings that come before a sender's.
type Turn float64

// advance credits the bytes that the throughput has allowed since the last call, up to the total of the bookings.
func (p *Pace) advance(now time.Time, throughput uint64) {
	p.elapsedBytes = min(p.booked, p.elapsedBytes+now.Sub(p.at).Seconds()*float64(throughput))
	if throughput == 0 {
		p.elapsedBytes = p.booked
	}
	p.at = now
}

// Book adds bytes, and returns their turn. A negative number takes back a part of an earlier booking.
func (p *Pace) Book(now time.Time, throughput uint64, bytes int64) Turn {
	p.advance(now, throughput)
	turn := Turn(p.booked)
	p.booked += float64(bytes)
	return turn
}

// Wait returns how long it takes until a turn has come, or 0. It returns a second at most, since the throughput may change.
func (p *Pace) Wait(now time.Time, throughput uint64, turn Turn) time.Duration {
	p.advance(now, throughput)
	unpaid := min(float64(turn), p.booked) - p.elapsedBytes
	if unpaid < 1 {
		return 0
	}
	return time.Duration(min(1, unpaid/float64(throughput))*float64(time.Second)) + 1
}
