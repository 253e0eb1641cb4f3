package vitals

import (
	"maps"
	"sync"
	"time"
)

const (
	// SlowDisk is the Readings.DiskLatency at or above which a disk counts as slow. The alert WarrenDiskSlow uses the same threshold, and
	// the same allowance for large commits.
	SlowDisk = 25 * time.Millisecond
	// diskRate is how many bytes a second any disk should write.
	diskRate = 40e6
	// A commit of largeCommit bytes writes new blocks, so it also waits for the file system's own journal.
	largeCommit = 16e3
	// bestRoundTripTTL is how long a link's best round trip is remembered after a reading last came close to it.
	bestRoundTripTTL = 24 * time.Hour
)

// Totals are what a node has measured since it started.
type Totals struct {
	Confirms        Histogram            `msgpack:"confirms"`
	DiskCommits     Histogram            `msgpack:"disk"`
	DiskBytes       uint64               `msgpack:"disk_bytes"`
	MetadataCommits Histogram            `msgpack:"metadata"`
	RoundTrips      map[string]Histogram `msgpack:"links"` // by peer
	// AllRoundTrips includes the peers that have left, so its counts never decrease.
	AllRoundTrips Histogram     `msgpack:"all_links"`
	Throttled     time.Duration `msgpack:"throttled"`

	// The node fills in the remaining fields. Elections counts over the whole life of the cluster. Store is nil until the store uses packs,
	// the files that hold the messages of many queues.
	Elections uint64     `msgpack:"elections"`
	Store     *StoreSize `msgpack:"store"`
	// ClockAhead is how far the node's clock is ahead of the median of all nodes' clocks. It is nil while the node is not in contact with a
	// majority.
	ClockAhead *time.Duration `msgpack:"clock"`
}

// StoreSize divides the bytes in the files of persistent messages into those still needed (Live) and garbage (Dead).
type StoreSize struct {
	Live int64 `msgpack:"live"`
	Dead int64 `msgpack:"dead"`
}

// Readings are what a node has measured recently.
type Readings struct {
	// Disk is the time of a commit. DiskLatency is that time minus the allowance for the commit's size.
	Disk        Reading         `msgpack:"disk"`
	DiskLatency Reading         `msgpack:"disk_latency"`
	Links       map[string]Link `msgpack:"links"` // by peer
	Processor   Processor       `msgpack:"processor"`
	// Confirms holds the confirm times of this node's clients, by queue ID. The node fills it in.
	Confirms map[uint64]Confirms `msgpack:"confirms"`
	// ClockAhead is as in Totals.
	ClockAhead *time.Duration `msgpack:"clock"`
}

// Link is the recent round trip to a peer. Usual is the best sustained reading (Reading.IsSustained) of the last day, or 0 if there was
// none.
type Link struct {
	Reading `msgpack:"recent"`
	Usual   time.Duration `msgpack:"usual"`
}

// Confirms is the time from a publish until one queue has confirmed it.
type Confirms struct {
	Reading `msgpack:"recent"`
	// Persistent is set if some of the messages were persistent.
	Persistent bool `msgpack:"persistent"`
}

// Meter takes the measurements of one node. The zero value is ready for use. Its methods may be called from any goroutine.
type Meter struct {
	mu                sync.Mutex
	totals            Totals
	disk, diskLatency RecentDurations
	links             map[string]*linkMeter
	processor         processorMeter
}

type linkMeter struct {
	total   Histogram
	recent  RecentDurations
	usual   time.Duration
	usualAt time.Time
}

// Confirmed records n publishes whose confirms each took the given time.
func (m *Meter) Confirmed(took time.Duration, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.Confirms.Add(took, n)
}

// DiskCommitted notes a write with its sync.
func (m *Meter) DiskCommitted(took time.Duration, bytes int) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.DiskCommits.Add(took, 1)
	m.totals.DiskBytes += uint64(bytes)
	m.disk.Add(now, took, 1)
	m.diskLatency.Add(now, took-sizeAllowance(float64(bytes)), 1)
}

// sizeAllowance returns how much longer than a small commit a commit of the given size may take on a healthy disk.
func sizeAllowance(bytes float64) time.Duration {
	return time.Duration(bytes/diskRate*float64(time.Second) + min(bytes/largeCommit, 1)*float64(SlowDisk))
}

// MetadataCommitted notes a change of the metadata that this node has proposed.
func (m *Meter) MetadataCommitted(took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.MetadataCommits.Add(took, 1)
}

// RecordRoundTrip notes a round trip to a peer.
func (m *Meter) RecordRoundTrip(peer string, took time.Duration) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.links == nil {
		m.links = map[string]*linkMeter{}
	}
	if m.links[peer] == nil {
		m.links[peer] = &linkMeter{}
	}
	m.links[peer].add(now, took)
	m.totals.AllRoundTrips.Add(took, 1)
}

// add records a round trip. The usual round trip is the best sustained reading. It is replaced once no reading has been within twice its
// value for a day.
func (l *linkMeter) add(now time.Time, took time.Duration) {
	l.total.Add(took, 1)
	l.recent.Add(now, took, 1)
	switch r := l.recent.Read(now); {
	case !r.IsSustained():
	case r.Took < l.usual || now.Sub(l.usualAt) > bestRoundTripTTL:
		l.usual, l.usualAt = r.Took, now
	case r.Took <= 2*l.usual:
		l.usualAt = now
	}
}

// KeepPeers forgets the links to all peers that are not in members.
func (m *Meter) KeepPeers(members map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.links, func(peer string, _ *linkMeter) bool { return !members[peer] })
}

// Totals returns a snapshot of the measurements since the start.
func (m *Meter) Totals() Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.totals
	t.RoundTrips, t.Throttled = map[string]Histogram{}, m.processor.totalThrottled
	for peer, l := range m.links {
		t.RoundTrips[peer] = l.total
	}
	return t
}

// Readings returns a snapshot of the recent measurements.
func (m *Meter) Readings() Readings {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	r := Readings{Disk: m.disk.Read(now), DiskLatency: m.diskLatency.Read(now), Processor: m.processor.read(now), Links: map[string]Link{}}
	for peer, l := range m.links {
		r.Links[peer] = Link{l.recent.Read(now), l.usual}
	}
	return r
}
