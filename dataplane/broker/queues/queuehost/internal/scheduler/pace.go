package scheduler

import "time"

// RateLimiter is a rate limiter that keeps senders below a throughput in bytes per second. The throughput may change at any time, and 0 means no
// limit. A sender books its bytes, and may send them once enough time has passed for all earlier bookings. Idle time earns no credit. A
// RateLimiter has no clock and no lock.
type RateLimiter struct {
	booked, elapsedBytes float64   // all bytes booked, and those whose time has passed
	at                   time.Time // when elapsedBytes was last updated
}

// Reservation is the sum of the bookings that come before a sender's.
type Reservation float64

// advance credits the bytes that the throughput has allowed since the last call, up to the total of the bookings.
func (p *RateLimiter) advance(now time.Time, throughput uint64) {
	p.elapsedBytes = min(p.booked, p.elapsedBytes+now.Sub(p.at).Seconds()*float64(throughput))
	if throughput == 0 {
		p.elapsedBytes = p.booked
	}
	p.at = now
}

// Reserve adds bytes, and returns their turn. A negative number takes back a part of an earlier booking.
func (p *RateLimiter) Reserve(now time.Time, throughput uint64, bytes int64) Reservation {
	p.advance(now, throughput)
	turn := Reservation(p.booked)
	p.booked += float64(bytes)
	return turn
}

// Wait returns how long it takes until a turn has come, or 0. It returns a second at most, since the throughput may change.
func (p *RateLimiter) Wait(now time.Time, throughput uint64, turn Reservation) time.Duration {
	p.advance(now, throughput)
	unpaid := min(float64(turn), p.booked) - p.elapsedBytes
	if unpaid < 1 {
		return 0
	}
	return time.Duration(min(1, unpaid/float64(throughput))*float64(time.Second)) + 1
}
