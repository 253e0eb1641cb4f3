package bridge

import (
	"cmp"
	"sync"

	"warren/metadata/state"
)

// Site is what stands for this cluster in the names of a job's queues. Without the feature flag that records it, it
// changes with the cluster's name. Only the job that runs then knows its earlier queue, so it has to replace that at once.
// Its methods may be called from any goroutine.
type Site struct {
	record *state.Parameter
	mu     sync.Mutex
	name   string
}

// NewSite is the site of a parameter's job that begins in a cluster of this name.
func NewSite(p *state.Parameter, cluster string) *Site {
	return &Site{record: p, name: cmp.Or(p.Site, cluster)}
}

// Name is the site as it was when Follow last looked.
func (s *Site) Name() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.name
}

// Follow takes the site from the metadata, and returns it.
func (s *Site) Follow(st *state.State) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.name = s.in(st)
	return s.name
}

// Outdated reports whether Follow would change the site.
func (s *Site) Outdated(st *state.State) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.in(st) != s.name
}

// in is called with mu held. A site that was recorded when the job began does not change.
func (s *Site) in(st *state.State) string {
	if p, ok := st.Parameter(s.record.Vhost, s.record.Component, s.record.Name); ok && s.record.Site == "" {
		return cmp.Or(st.SiteOf(p), s.name)
	}
	return s.name
}
