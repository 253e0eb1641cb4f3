package traffic

import (
	"sync/atomic"

	"warren/dataplane/base/info"
)

// sizes is a histogram of message sizes. Each meter has its own, so that publishers share no counter.
type sizes struct {
	counts [len(info.SizeBounds) + 1]atomic.Uint64
	bytes  atomic.Uint64
}

func (s *sizes) addTo(sum *info.Sizes) {
	for i := range s.counts {
		sum.Counts[i] += s.counts[i].Load()
	}
	sum.Bytes += s.bytes.Load()
}

// CountSize notes the size of a message that was published.
func (m *Meter) CountSize(bytes int) {
	if m == nil {
		return
	}
	class := 0
	for class < len(info.SizeBounds) && bytes > info.SizeBounds[class] {
		class++
	}
	m.sizes.counts[class].Add(1)
	m.sizes.bytes.Add(uint64(bytes))
}

// Sizes returns the message sizes that all meters have counted, including closed ones.
func (r *Registry) Sizes() info.Sizes {
	r.mu.Lock()
	defer r.mu.Unlock()
	sum := r.closed
	for m := range r.open {
		m.sizes.addTo(&sum)
	}
	return sum
}
