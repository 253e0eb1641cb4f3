package bridge

import (
	"cmp"
	"sync"

	"warren/metadata/state"
)

// Site is the name that stands for this cluster in the names of the queues that a job declares at other brokers. The
// metadata record it with the job. Without the feature flag for that, it changes with the cluster's name; only the running
// job then knows its earlier queue, and has to replace that queue at once. Its methods may be called from any goroutine.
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

// in returns the site according to the metadata st. A site that was recorded when the job began does not change. The caller
// holds mu.
func (s *Site) in(st *state.State) string {
	if p, ok := st.Parameter(s.record.Vhost, s.record.Component, s.record.Name); ok && s.record.Site == "" {
		return cmp.Or(st.SiteOf(p), s.name)
	}
	return s.name
}
