package bridge

import (
	"cmp"
	"slices"
	"sync"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// Site is the name that stands for this cluster in the names of the queues that a job (a shovel or federation link) declares at other
// brokers. It is the cluster's name, usually with a tag that distinguishes clusters of the same name. Without the tag, two such clusters
// would share one queue at the source, and each would get only part of the messages. A site without a tag is called plain. The metadata
// record the site with the job. Its methods may be called from any goroutine.
type Site struct {
	record *state.Parameter
	mu     sync.Mutex
	name   string
}

// NewSite returns the site for the job of a runtime parameter: the one recorded there, or else the cluster's name.
func NewSite(p *state.Parameter, cluster string) *Site {
	return &Site{record: p, name: cmp.Or(p.Site, cluster)}
}

// Name returns the site as of the last call of Follow.
func (s *Site) Name() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.name
}

// Untagged returns the site without its tag; ok is false if the site has no tag. See state.TaggedSite.
func (s *Site) Untagged() (name string, ok bool) { return state.PlainSite(s.Name()) }

// Declare calls declare with the site, to declare the job's queue at another broker. The user's permissions there may spell out the
// cluster's name. So if a tagged site is refused and the plain name is not, the job uses the plain name from then on.
func (s *Site) Declare(p *Progress, declare func(site string) error) error {
	refusal := declare(s.Name())
	plain, tagged := s.Untagged()
	if !tagged || !amqpclient.HasReplyCode(refusal, door.AccessRefused) {
		return refusal
	}
	err := declare(plain)
	if amqpclient.HasReplyCode(err, door.AccessRefused) {
		return refusal
	}
	if err == nil {
		p.Warn("shovel or link names its queue after the cluster alone, and would share it with a cluster of the same name", refusal)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.name = plain
	}
	return err
}

// Others returns the other sites under which the job may have a queue, given the cluster's present name and own, the site that a new job
// would get (state.OwnSite). The cluster may have been renamed, or a restore may have given the job another site. The plain form of the
// job's own site is not among them; see Connection.ClaimPlainQueue.
func (s *Site) Others(cluster, own string) []string {
	name := s.Name()
	plain, _ := state.PlainSite(name)
	return slices.DeleteFunc(slices.Compact([]string{cluster, own}), func(other string) bool {
		return other == "" || other == name || other == plain
	})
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
