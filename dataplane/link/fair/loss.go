package fair

// A link is lossy if it has lost a lossyShare of its packets over the last lossLooks, and some at lossyLooks of them.
// A busy or distant peer loses none, and a short cut shows at one look only.
const (
	lossLooks  = 10
	lossyLooks = 3
	lossyShare = 0.08
)

// Loss follows how many packets a connection loses. The zero value has seen none.
type Loss struct {
	last  Sighting
	looks [lossLooks]struct{ packets, lost int32 }
	count int
}

// See takes a look, about twice a second. While nothing arrives, the link is silent and not lossy.
func (l *Loss) See(s Sighting) {
	if s.Arrived == l.last.Arrived {
		return
	}
	look := &l.looks[l.count%lossLooks]
	look.packets, look.lost = int32(s.Packets-l.last.Packets), int32(s.Lost-l.last.Lost)
	l.last = s
	l.count++
}

// Reconnect says that the next looks are at another connection on the same route.
func (l *Loss) Reconnect() { l.last = Sighting{} }

// Lossy says whether TCP spends much of its time waiting to send packets again.
func (l *Loss) Lossy() bool { return l.lostAt(lossyLooks) }

// Doubtful is the first sign of that.
func (l *Loss) Doubtful() bool { return l.lostAt(1) }

func (l *Loss) lostAt(least int32) bool {
	var packets, lost, looks int32
	for i := range min(l.count, lossLooks) { // from the newest, so that a flood before the fault does not hide it
		look := l.looks[(l.count-1-i)%lossLooks]
		packets, lost = packets+look.packets, lost+look.lost
		if look.lost > 0 {
			looks++
		}
		if looks >= least && lost > least && float64(lost) >= lossyShare*float64(packets) {
			return true
		}
	}
	return false
}
