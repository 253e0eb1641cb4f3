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
	// sectionTimeout is as long as a node waits for its own disk.
	sectionTimeout = 3 * time.Second
	// A rehearsal waits this long for the definitions, and again for the peers. The console repeats the brief one.
	briefRehearsal, fullRehearsal = time.Second, 3 * time.Second
	// slack lets an inner timeout end first, since that can name the cause.
	slack = 500 * time.Millisecond
	// hearingInterval is how often a peer that has not answered yet is checked for silence.
	hearingInterval = 100 * time.Millisecond
)

// A probe examines one section. It leaves the writing to store, so that one that ends late changes no report.
type probe func(context.Context) (store func(), _ error)

type probes map[admin.ReportSection]probe

func into[T any](field *T, get func(context.Context, admin.None) (T, error)) probe {
	return func(ctx context.Context) (func(), error) {
		value, err := get(ctx, admin.None{})
		return func() { *field = value }, err
	}
}

// run runs the probes of a node concurrently, for the sections that have a timeout.
func (all probes) run(
	ctx context.Context, stalled *watchdog.Guard, node string, timeouts map[admin.ReportSection]time.Duration,
) map[admin.ReportSection]admin.Outcome {
	return concurrently(slices.Sorted(maps.Keys(timeouts)), func(s admin.ReportSection) admin.Outcome {
		if all[s] == nil { // a later release asks
			return admin.Outcome{Unsupported: true}
		}
		ctx, cancel := context.WithTimeout(ctx, timeouts[s])
		defer cancel()
		examine := func() (func(), error) { return all[s](ctx) }
		store, err := watchdog.Get(stalled, node+" "+string(s), timeouts[s]+slack, examine)
		switch {
		case err == nil:
			store()
			return admin.Outcome{State: admin.OutcomeFine}
		case ctx.Err() != nil, errors.Is(err, watchdog.ErrNoAnswer), admin.CodeOf(err) == admin.CodeUnreachable:
			return admin.Outcome{Reason: admin.TextOf(err)}
		}
		return admin.Outcome{State: admin.OutcomeFailed, Reason: admin.TextOf(err)}
	})
}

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

func (p *Prober) timeouts(sections []admin.ReportSection) map[admin.ReportSection]time.Duration {
	special := map[admin.ReportSection]time.Duration{
		admin.ReportNewLinks: p.n.DialLimit(),
		admin.ReportRestart:  startup.Longest(fullRehearsal),
		admin.ReportTLS:      startup.Longest(briefRehearsal),
	}
	all := map[admin.ReportSection]time.Duration{}
	for _, s := range sections {
		all[s] = p.n.Timeout(cmp.Or(special[s], sectionTimeout) + slack)
	}
	return all
}

// reportOf is the report of any member. If that does not answer, all sections are unknown.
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
	watching.Go(func() { // a node that has died is not given the time of a slow disk
		for retry.Sleep(ctx, hearingInterval) {
			if !p.n.Hears(node) {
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

// heard leaves out the other nodes that are known to be silent.
func (p *Prober) heard(nodes []string) []string {
	silent := func(node string) bool { return node != p.cfg.Node && !p.n.Hears(node) }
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

// Gather asks nodes for one section or more, all at once. Those that are known to be silent are left out.
func (p *Prober) Gather(
	ctx context.Context, nodes []string, sections ...admin.ReportSection,
) map[string]admin.NodeReport {
	return concurrently(p.heard(nodes), func(node string) admin.NodeReport {
		return p.reportOf(ctx, node, sections...)
	})
}

// Survey gathers what a forecast needs. The restarting nodes also rehearse their next start.
func (p *Prober) Survey(ctx context.Context, restarting ...string) health.Survey {
	s := health.Survey{Self: p.cfg.Node, Nodes: p.n.Masters.OutlookOf().Nodes}
	sections := map[string][]admin.ReportSection{}
	for _, n := range s.Nodes {
		sections[n.Name] = s.Sections(n)
		if slices.Contains(restarting, n.Name) {
			sections[n.Name] = append(sections[n.Name], admin.ReportRestart)
		}
	}
	s.Reports = concurrently(p.heard(slices.Sorted(maps.Keys(sections))), func(node string) admin.NodeReport {
		return p.reportOf(ctx, node, sections[node]...)
	})
	s.Missed = p.lasting(p.Knowledge()).UnreachableNodes()
	return s
}
