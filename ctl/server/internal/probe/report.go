package probe

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/ctl/server/internal/startup"
	"warren/dataplane/base/watchdog"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

const (
	// sectionTimeout limits the check of one section of a report. It equals the time that a node waits for its own disk.
	sectionTimeout = 3 * time.Second
	// These are the timeouts of a rehearsal, which is a dry run of the node's next start. Each applies once to the definitions and once to
	// the peers. The console, which asks repeatedly, uses the brief one.
	briefRestartCheckTimeout, fullRestartCheckTimeout = time.Second, 3 * time.Second
	// slack is added to an outer timeout so that the inner one ends first, since the inner one can name the cause.
	slack = 500 * time.Millisecond
	// peerSilencePollInterval is how often a request to a peer checks whether that peer has fallen silent.
	peerSilencePollInterval = 100 * time.Millisecond
)

// probe checks one section of a node's report. It returns a function that stores the result instead of storing it itself, so that a probe
// which ends after its timeout cannot change the report.
type probe func(context.Context) (store func(), _ error)

type probes map[admin.ReportSection]probe

// probeInto makes a probe that stores the result of get in field.
func probeInto[T any](field *T, get func(context.Context, admin.None) (T, error)) probe {
	return func(ctx context.Context) (func(), error) {
		value, err := get(ctx, admin.None{})
		return func() { *field = value }, err
	}
}

// run runs the probes of the sections in timeouts concurrently, and returns the outcome of each. An Outcome without a State means that the
// result is unknown, because there was no answer in time.
func (all probes) run(
	ctx context.Context, stalled *watchdog.Guard, node string, timeouts map[admin.ReportSection]time.Duration,
) map[admin.ReportSection]admin.Outcome {
	return concurrently(slices.Sorted(maps.Keys(timeouts)), func(s admin.ReportSection) admin.Outcome {
		if all[s] == nil { // a later release asks for a section that this one lacks
			return admin.Outcome{Unsupported: true}
		}
		ctx, cancel := context.WithTimeout(ctx, timeouts[s])
		defer cancel()
		examine := func() (func(), error) { return all[s](ctx) }
		store, err := watchdog.Get(stalled, node+" "+string(s), timeouts[s]+slack, examine)
		switch {
		case err == nil:
			store()
			return admin.Outcome{State: admin.OutcomeCompleted}
		case ctx.Err() != nil, errors.Is(err, watchdog.ErrNoAnswer), admin.CodeOf(err) == admin.CodeUnreachable:
			return admin.Outcome{Reason: admin.TextOf(err)}
		}
		return admin.Outcome{State: admin.OutcomeFailed, Reason: admin.TextOf(err)}
	})
}

// concurrently calls get for all keys in parallel, and returns the results by key.
func concurrently[K comparable, V any](keys []K, get func(K) V) map[K]V {
	var mu sync.Mutex
	var running sync.WaitGroup
	all := map[K]V{}
	for _, key := range keys {
		running.Go(func() {
			value := get(key)
			mu.Lock()
			defer mu.Unlock()
			all[key] = value
		})
	}
	running.Wait()
	return all
}

// timeouts returns the time limit for the check of each section.
func (p *Prober) timeouts(sections []admin.ReportSection) map[admin.ReportSection]time.Duration {
	special := map[admin.ReportSection]time.Duration{
		admin.ReportNewLinks: p.n.DialLimit(),
		admin.ReportRestart:  startup.MaxCheckDuration(fullRestartCheckTimeout),
		admin.ReportTLS:      startup.MaxCheckDuration(briefRestartCheckTimeout),
	}
	all := map[admin.ReportSection]time.Duration{}
	for _, s := range sections {
		all[s] = p.n.Timeout(cmp.Or(special[s], sectionTimeout) + slack)
	}
	return all
}

// reportOf returns the report of this node or of a peer. If the peer does not answer, all sections are unknown.
func (p *Prober) reportOf(ctx context.Context, node string, sections ...admin.ReportSection) admin.NodeReport {
	var r admin.NodeReport
	timeouts := p.timeouts(sections)
	if node == p.cfg.Node {
		r.Sections = p.ownProbes(&r).run(ctx, &p.stalled, node, timeouts)
		return r
	}

	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(ctx, p.n.Timeout(slices.Max(slices.Collect(maps.Values(timeouts)))+2*slack))
	defer cancel()
	watching.Go(func() { // give up early on a dead node; the long timeout is for slow disks
		for retry.Sleep(ctx, peerSilencePollInterval) {
			if !p.n.IsResponsive(node) {
				cancel()
			}
		}
	})

	r, err := admin.Report.Ask(ctx, p.peer(node), admin.ReportQuery{Sections: sections})
	if err != nil {
		r = admin.NodeReport{Sections: map[admin.ReportSection]admin.Outcome{}}
		for _, s := range sections {
			r.Sections[s] = admin.Outcome{Reason: admin.TextOf(err)}
		}
	}
	return r
}

// withoutSilentPeers returns nodes without the peers that are known to be silent.
func (p *Prober) withoutSilentPeers(nodes []string) []string {
	silent := func(node string) bool { return node != p.cfg.Node && !p.n.IsResponsive(node) }
	return slices.DeleteFunc(slices.Clone(nodes), silent)
}

// Members names the nodes in the metadata.
func (p *Prober) Members() (names []string) {
	p.n.View(func(s *state.State) {
		for _, n := range s.Nodes() {
			names = append(names, n.Name)
		}
	})
	return names
}

// Gather asks the nodes concurrently for some sections of their reports. Nodes that are known to be silent are omitted.
func (p *Prober) Gather(
	ctx context.Context, nodes []string, sections ...admin.ReportSection,
) map[string]admin.NodeReport {
	return concurrently(p.withoutSilentPeers(nodes), func(node string) admin.NodeReport {
		return p.reportOf(ctx, node, sections...)
	})
}

// Survey gathers the reports that a forecast of stops or failures needs. The nodes in restarting also check whether they would start again.
func (p *Prober) Survey(ctx context.Context, restarting ...string) health.Survey {
	s := health.Survey{Self: p.cfg.Node, Nodes: p.n.Masters.ForecastInputFor().Nodes}
	sections := map[string][]admin.ReportSection{}
	for _, n := range s.Nodes {
		sections[n.Name] = s.Sections(n)
		if slices.Contains(restarting, n.Name) {
			sections[n.Name] = append(sections[n.Name], admin.ReportRestart)
		}
	}
	s.Reports = concurrently(p.withoutSilentPeers(slices.Sorted(maps.Keys(sections))), func(node string) admin.NodeReport {
		return p.reportOf(ctx, node, sections[node]...)
	})
	s.SilentNodes = p.withoutBriefSilences(p.Visibility()).UnreachableNodes()
	return s
}
