package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/doctor"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
	"warren/metadata/parameter"
	"warren/metadata/state"
	"warren/retry"
)

const (
	// reportTimeout is how long another node may take to describe itself, and figuresTimeout all masters for their figures.
	reportTimeout  = 3 * time.Second
	reportRequests = 11 // one after the other
	figuresTimeout = 20 * time.Second
	// lettersPatience is how long a queue may pass no dead letter on.
	lettersPatience = time.Second
)

func (a *adapter) doctorHandlers() []admin.Handler {
	return append(balancing{a}.handlers(),
		admin.Examine.By(a.examine), admin.BundleFiles.From(a.bundleFiles),
		admin.DiskFault.By(a.diskFault), admin.TryLinks.From(a.tryLinks), admin.ShortOfDescriptors.From(a.shortOfDescriptors),
		admin.LoginFaults.From(a.loginFaults), admin.Prospects.From(a.prospects), admin.TLSFaults.From(a.tlsFaults),
		admin.Protocols.From(a.protocols), admin.TryCredentials.By(a.tryCredentials),
	)
}

// examine gathers the facts for package doctor.
func (a *adapter) examine(ctx context.Context, scope admin.Scope) (admin.Diagnosis, error) {
	a.n.Masters.Refresh(ctx)
	cluster, err := a.clusterStatus(ctx, admin.None{})
	if err != nil {
		return admin.Diagnosis{}, err
	}
	f := doctor.Facts{
		Now: time.Now(), Cluster: cluster, Outlook: a.n.Masters.Outlook(), Votes: a.n.Votes(), Limited: scope.Limited, VHosts: scope.VHosts,
		Quiet: map[string]time.Duration{}, Figures: map[uint64]info.Figures{}, RecoverCommand: recoverCommand(a.cfg),
	}
	if scope.Limited {
		f.RecoverCommand = "warren recover"
		f.Outlook.Queues = slices.DeleteFunc(f.Outlook.Queues, func(q *state.Queue) bool { return !slices.Contains(scope.VHosts, q.Vhost) })
	}
	for _, n := range cluster.Nodes {
		f.Quiet[n.Name] = a.n.Quiet(n.Name)
	}
	a.n.View(func(s *state.State) { readDefinitionFacts(s, &f) })
	a.n.View(func(s *state.State) { f.NoUsers = len(s.Users()) == 0 && onlyOwnUsers(a.cfg.Config) })
	f.Reports = a.reports(ctx, cluster.Nodes)
	unheard := a.n.UnheardMembers(ctx)
	f.Apart, f.Unlinked, f.Rivals = unheard.Apart, unheard.Unlinked, a.n.Rivals()
	if cluster.Knowledge.Stale { // with a majority, an empty node is about to join
		f.Empty = unheard.Empty
	}
	measuring, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	err = measureQueues(measuring, a.n, &f)
	if err == nil {
		err = a.measureLettersAgain(measuring, &f)
	}
	a.n.View(func(s *state.State) { // one that was deleted meanwhile has no figures, and no trouble
		f.Outlook.Queues = slices.DeleteFunc(f.Outlook.Queues, func(q *state.Queue) bool {
			_, exists := s.QueueByID(q.ID)
			return !exists
		})
	})
	return doctor.Examine(f), err
}

// measureQueues asks the masters for their figures. A master that is moving has none for a moment, which is no
// trouble, so such a queue is asked again for up to a second.
func measureQueues(ctx context.Context, n *broker.Node, f *doctor.Facts) error {
	const attempts, pause = 10, 100 * time.Millisecond
	asked := f.Outlook.Queues
	for attempt := 1; ; attempt++ {
		_, err := n.Masters.Figures(ctx, asked, func(q *state.Queue, figures info.Figures) error {
			f.Figures[q.ID] = figures
			return nil
		})
		silent := n.Silent()
		moving := func(q *state.Queue) bool {
			got := f.Figures[q.ID]
			return !got.Known && !got.Late && q.Status == state.QueueRunning && !slices.Contains(silent, q.Master)
		}
		if err != nil || attempt == attempts || !slices.ContainsFunc(f.Outlook.Queues, moving) || !retry.Sleep(ctx, pause) {
			return err
		}
		asked = nil
		n.View(func(s *state.State) {
			for i, was := range f.Outlook.Queues {
				if now, exists := s.QueueByID(was.ID); exists && moving(was) {
					f.Outlook.Queues[i], asked = now, append(asked, now)
				}
			}
		})
	}
}

// measureLettersAgain tells dead letters that are stuck from those that are on their way.
func (a *adapter) measureLettersAgain(ctx context.Context, f *doctor.Facts) error {
	keeping := slices.DeleteFunc(slices.Clone(f.Outlook.Queues), func(q *state.Queue) bool { return doctor.KeptLetters(f.Figures[q.ID]) == 0 })
	if len(keeping) == 0 {
		return nil
	}
	if !retry.Sleep(ctx, lettersPatience) {
		return ctx.Err()
	}
	f.Earlier = map[uint64]info.Figures{}
	_, err := a.n.Masters.Figures(ctx, keeping, func(q *state.Queue, figures info.Figures) error {
		f.Earlier[q.ID], f.Figures[q.ID] = f.Figures[q.ID], figures
		return nil
	})
	return err
}

func readDefinitionFacts(s *state.State, f *doctor.Facts) {
	f.ConnectionLimits, f.UserLimits, f.QueueLimits = connectionLimits(s), s.AllUserLimits(), map[string]doctor.Fill{}
	f.QueueCount, f.SessionQueues = s.QueueCount()-s.SessionQueueCount(), s.SessionQueueCount()
	if last := lastBackup(s); last > 0 {
		f.LastBackup = time.Unix(last, 0)
	}
	for _, g := range s.Globals() {
		if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
			f.Restores = append(f.Restores, r)
		}
	}
	for _, v := range s.Vhosts() {
		if limit, limited := s.VhostLimits(v.Name).Get(state.LimitQueues); limited {
			f.QueueLimits[v.Name] = doctor.Fill{Count: int64(len(s.VhostQueues(v.Name))), Limit: limit}
		}
		f.Policies = slices.Concat(f.Policies, s.Policies(v.Name, false), s.Policies(v.Name, true))
		for _, p := range s.Parameters(v.Name) {
			if p.Component == parameter.ComponentUpstream || p.Component == parameter.ComponentUpstreamSet {
				f.Upstreams = append(f.Upstreams, p)
			}
			if p.Component == parameter.ComponentShovel {
				f.Shovels = append(f.Shovels, admin.QueueName{VHost: p.Vhost, Name: p.Name})
			}
		}
	}
}

// reports asks all members at once, whatever the metadata say of them. One that does not answer is not in the result.
func (a *adapter) reports(ctx context.Context, nodes []info.Node) map[string]doctor.Report {
	var mu sync.Mutex
	var asking sync.WaitGroup
	all := map[string]doctor.Report{}
	for _, n := range nodes {
		if n.Name != a.cfg.Node && !a.n.Hears(n.Name) {
			continue
		}
		asking.Go(func() {
			describing, cancel := context.WithTimeout(ctx, reportTimeout+reportRequests*a.n.RoundTrip(n.Name))
			defer cancel()
			report, err := askReport(describing, a.member(n.Name))
			if err == nil && report.Status.Running {
				report.Refusals, err = a.refusalsOf(describing, n.Name)
			}
			if err == nil && report.Status.Running {
				report.Prospects, err = a.prospectsOf(describing, n.Name)
			}
			if err == nil && report.Status.Running {
				report.LoginFaults, err = a.loginFaultsOf(describing, n.Name)
			}
			if err == nil && report.Status.State != "paused" { // the cause of a pause says more
				var tried bool
				report.DiskFault, tried, err = a.diskFaultOf(ctx, n.Name)
				report.DiskUntried = !tried
			}
			if err == nil {
				report.LinkFaults = a.linkFaultsOf(ctx, n.Name)
			}
			if err != nil {
				a.cfg.Log.Debug("node did not describe itself", "peer", n.Name, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[n.Name] = report
		})
	}
	asking.Wait()
	return all
}

// member is this node or another one.
func (a *adapter) member(name string) admin.Node {
	if name == a.cfg.Node {
		return a.node()
	}
	return a.peer(name)
}

func askReport(ctx context.Context, node admin.Node) (r doctor.Report, err error) {
	if r.Status, err = admin.Status.Ask(ctx, node, admin.None{}); err != nil {
		return r, err
	}
	if r.Shovels, err = admin.ShovelsOfNode.All(ctx, node, admin.None{}); err != nil && admin.CodeOf(err) != admin.CodeUnsupported {
		return r, err
	}
	if r.Links, err = admin.LinksOfNode.All(ctx, node, admin.None{}); err != nil && admin.CodeOf(err) != admin.CodeUnsupported {
		return r, err
	}
	if r.Status.State == "paused" { // its pause is the finding, and other nodes may run them by now
		r.Shovels, r.Links = nil, nil
	}
	if r.Lists, err = admin.RevocationLists.All(ctx, node, admin.None{}); err != nil && admin.CodeOf(err) != admin.CodeUnsupported {
		return r, err
	}
	if r.TLSFaults, err = admin.TLSFaults.All(ctx, node, admin.None{}); err != nil && admin.CodeOf(err) != admin.CodeUnsupported {
		return r, err
	}
	r.Certificates, err = admin.Certificates.All(ctx, node, admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported { // an older version has them in a costlier answer
		var process admin.ProcessInfo
		process, err = admin.Process.Ask(ctx, node, admin.None{})
		r.Certificates = process.Certificates
	}
	return r, err
}

func (p process) revocationLists(context.Context, admin.None) (all []admin.RevocationList, _ error) {
	c := p.cfg.Config
	modes := []string{
		c.Management.HTTP.TLS.Revocation, c.Prometheus.HTTP.TLS.Revocation, c.ClientTLS.Revocation,
		c.STOMP.Web.TLS.Revocation, c.MQTT.Web.TLS.Revocation,
	}
	modes = slices.DeleteFunc(modes, func(mode string) bool { return mode == "" })
	if len(modes) == 0 {
		return nil, nil
	}
	demanded := slices.ContainsFunc(modes, func(mode string) bool { return mode != config.RevocationBestEffort })
	for _, l := range clienttls.StoredLists(c.RevocationLists.Directories) {
		list := admin.RevocationList{File: l.File, Issuer: l.Issuer, From: l.From, Until: l.Until}
		list.Needed = demanded && c.RevocationLists.FetchTimeout == 0
		if l.Err != nil {
			list.Fault = l.Err.Error()
		}
		all = append(all, list)
	}
	return all, nil
}

func (p *stopped) examine(context.Context, admin.Scope) (admin.Diagnosis, error) {
	return doctor.Unavailable(p.cfg.Node, "Its application was stopped with stop_app.", "Start it, or ask another node.",
		doctor.Command("rabbitmqctl", p.cfg.Node, "start_app")), nil
}
