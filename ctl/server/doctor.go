package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/doctor"
	"warren/ctl/server/internal/probe"
	"warren/ctl/server/internal/startup"
	"warren/dataplane/base/info"
	"warren/dataplane/broker"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/queues/deadletter"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const (
	// figuresTimeout limits the wait for the statistics of all queues' masters.
	figuresTimeout = 20 * time.Second
	// trafficTimeout limits the wait for a node's message counters.
	trafficTimeout = 3 * time.Second
	// deadLetterGrace is the time between two measurements of a queue's waiting dead letters. They count as stuck if none is forwarded within
	// it.
	deadLetterGrace = time.Second
)

// doctorAdmin gathers the facts for "warren doctor" and for a bug report. It judges nothing itself: package doctor turns the facts into
// findings. A node's report is the result of its own health checks, in sections that are requested separately.
type doctorAdmin struct{ *adapter }

func (a doctorAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleQuery(admin.Examine, a.examine), admin.HandleList(admin.ExamineQueues, a.examineQueues),
		admin.HandleList(admin.BundleFiles, a.bundleFiles),
	}
}

// reports gathers the reports of the given members, even of those that the metadata list as down. A node that does not report its status is
// omitted.
func (a doctorAdmin) reports(ctx context.Context, nodes []string) map[string]admin.NodeReport {
	all := a.prober.Gather(ctx, nodes, admin.ReportStatus, admin.ReportRefusals, admin.ReportPorts, admin.ReportLogins,
		admin.ReportDisk, admin.ReportNewLinks, admin.ReportTLS, admin.ReportCertificates, admin.ReportRevocation,
		admin.ReportShovels, admin.ReportFederation, admin.ReportVitals, admin.ReportQuarantine, admin.ReportRefusedDeclarations)
	for node, r := range all {
		if !r.Status.Running { // that the node does not run explains why it refuses clients
			r.Refusals, r.Prospects, r.LoginFaults = nil, nil, nil
		}
		if r.Status.State == "paused" { // the cause of the pause says more, and other nodes may run its jobs by now
			r.DiskFault, r.Shovels, r.Links = "", nil, nil
		}
		all[node] = r
		if !r.HasResult(admin.ReportStatus) {
			a.cfg.Log.Debug("node did not describe itself", "peer", node,
				"error", r.Sections[admin.ReportStatus].Reason)
			delete(all, node)
		}
	}
	return all
}

// examine gathers the facts for package doctor, and returns its diagnosis.
func (a doctorAdmin) examine(ctx context.Context, scope admin.Scope) (admin.Diagnosis, error) {
	a.n.Masters.Refresh(ctx)
	cluster, err := admin.ClusterStatus.Ask(ctx, a.self, admin.None{})
	if err != nil {
		return admin.Diagnosis{}, err
	}
	f := doctor.Facts{
		Now: a.n.Now(), Cluster: cluster, Outlook: a.n.Masters.ForecastInput(), Votes: a.n.Votes(), Limited: scope.Limited,
		VHosts: scope.VHosts, SilentFor: map[string]time.Duration{}, Figures: map[uint64]info.Figures{},
		RecoverCommand: startup.RecoverCommand(a.cfg),
	}
	// A limited user may see only the queues of some virtual hosts.
	if scope.Limited {
		f.RecoverCommand = "warren recover"
		f.Outlook.Queues = slices.DeleteFunc(f.Outlook.Queues, func(q *state.Queue) bool {
			return !slices.Contains(scope.VHosts, q.Vhost)
		})
	}
	for _, n := range cluster.Nodes {
		f.SilentFor[n.Name] = a.n.SilentFor(n.Name)
	}
	a.n.View(func(s *state.State) { readDefinitionFacts(s, &f) })
	a.n.View(func(s *state.State) { f.Standbys, f.Seal = a.standbys.now(s, a.n.Now()), s.Seal() })
	a.n.View(func(s *state.State) { f.NoUsers = len(s.Users()) == 0 && startup.OnlyOwnUsers(a.cfg.Config) })
	f.LetterCycles = a.deadLetterCycles(f.Outlook.Queues)
	f.Reports = a.reports(ctx, slices.Sorted(maps.Keys(f.SilentFor)))
	f.Traffic = a.traffic(ctx, slices.Sorted(maps.Keys(f.Reports)))
	if scope.Production {
		f.Checklist = a.checklistFacts()
	}
	// Members that run but are not heard have formed another cluster (InOtherCluster), have no metadata (Empty), or have no link to this node
	// (Unlinked). ForeignCallers are nodes of other clusters that count this node as their member.
	unheard := a.n.ProbeUnreachableMembers(ctx)
	f.NodesInOtherCluster, f.Unlinked, f.ForeignCallers = unheard.InOtherCluster, unheard.Unlinked, a.n.ForeignCallers()
	if cluster.Knowledge.Stale { // with a majority, an empty node is about to join
		f.EmptyNodes = unheard.Empty
	}
	measuring, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	err = measureQueues(measuring, a.n, &f)
	if err == nil {
		err = a.remeasureDeadLetters(measuring, &f)
	}
	a.n.View(func(s *state.State) { // a queue that was deleted meanwhile has no figures, and must not be reported
		f.Outlook.Queues = slices.DeleteFunc(f.Outlook.Queues, func(q *state.Queue) bool {
			_, exists := s.QueueByID(q.ID)
			return !exists
		})
	})
	f.Backlogs, f.Quotas = a.backlogs(ctx, f.Outlook.Queues, f.Figures), a.n.Quotas.All()
	return doctor.Examine(f), err
}

// traffic gathers the message counters of the given nodes. It ignores a node that does not answer, which has a finding of its own.
func (a doctorAdmin) traffic(ctx context.Context, nodes []string) []info.Traffic {
	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()
	var asking sync.WaitGroup
	answers := make([][]info.Traffic, len(nodes))
	for i, node := range nodes {
		asking.Go(func() {
			if activity, err := admin.Activity.Ask(ctx, a.peer(node), admin.ActivityQuery{TrafficOnly: true}); err == nil {
				answers[i] = activity.Traffic
			}
		})
	}
	asking.Wait()
	return slices.Concat(answers...)
}

func (a doctorAdmin) checklistFacts() *doctor.ChecklistFacts {
	var guest *state.User
	a.n.View(func(s *state.State) { guest, _ = s.User("guest") })
	return &doctor.ChecklistFacts{
		DefaultGuest: guest != nil && guest.CheckPassword("guest"), DefaultDiskLimit: config.Default().DiskFree.Absolute,
	}
}

// examineQueues returns the doctor's findings for the named queues. It gathers only the facts that those findings need, so that one page of
// a long listing is cheap.
func (a doctorAdmin) examineQueues(ctx context.Context, names []admin.QueueName) ([]admin.QueueDiagnosis, error) {
	f := doctor.Facts{Outlook: a.n.Masters.ForecastInputFor(a.queuesNamed(names)...), Figures: map[uint64]info.Figures{}}
	measuring, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	if err := measureQueues(measuring, a.n, &f); err != nil {
		return nil, err
	}
	f.Reports = a.reportsAbout(ctx, f.Outlook.Queues...)
	f.Backlogs = a.backlogs(ctx, f.Outlook.Queues, f.Figures)
	return a.diagnoseQueues(ctx, f)
}

// diagnoseQueues adds the cluster's status to the facts about some queues, and returns the doctor's findings for each queue.
func (a *adapter) diagnoseQueues(ctx context.Context, f doctor.Facts) (_ []admin.QueueDiagnosis, err error) {
	f.Now = a.n.Now()
	if f.Cluster, err = admin.ClusterStatus.Ask(ctx, a.self, admin.None{}); err != nil {
		return nil, err
	}
	return doctor.ExamineQueues(f), nil
}

// reportsAbout gathers the report sections that explain the state of some queues. It asks all nodes, since any node may have their
// publishers, or their messages in quarantine.
func (a *adapter) reportsAbout(ctx context.Context, queues ...*state.Queue) map[string]admin.NodeReport {
	sections := []admin.ReportSection{admin.ReportStatus, admin.ReportVitals, admin.ReportRefusedDeclarations}
	if len(queues) == 1 && len(queues[0].FormerDeclarations) > 0 { // only the explanation of a single queue names its former declarers
		sections = append(sections, admin.ReportFormerDeclarers)
	}
	if slices.ContainsFunc(queues, func(q *state.Queue) bool { return q.LateMessages() > 0 }) {
		sections = append(sections, admin.ReportQuarantine) // only when needed, since it reads the disk
	}
	return a.prober.Gather(ctx, a.prober.Members(), sections...)
}

// measureQueues asks the masters for their figures. A master that is moving briefly has none, which is no fault, so such a queue is asked
// again for up to a second.
func measureQueues(ctx context.Context, n *broker.Node, f *doctor.Facts) error {
	const attempts, pause = 10, 100 * time.Millisecond
	asked := f.Outlook.Queues
	for attempt := 1; ; attempt++ {
		_, err := n.Masters.Figures(ctx, asked, func(q *state.Queue, figures info.Figures) error {
			f.Figures[q.ID] = figures
			return nil
		})
		silent := n.SilentNodes()
		// A master counts as moving if it gave no figures although it was not merely late, its queue runs, and its node answers.
		moving := func(q *state.Queue) bool {
			got := f.Figures[q.ID]
			return !got.Known && !got.TimedOut && q.Status == state.QueueRunning && !slices.Contains(silent, q.Master)
		}
		if err != nil || attempt == attempts || !slices.ContainsFunc(f.Outlook.Queues, moving) ||
			!retry.Sleep(ctx, pause) {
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

// remeasureDeadLetters measures the queues with waiting dead letters a second time, so that the doctor can distinguish stuck dead letters
// from those in flight.
func (a doctorAdmin) remeasureDeadLetters(ctx context.Context, f *doctor.Facts) error {
	keeping := slices.DeleteFunc(slices.Clone(f.Outlook.Queues), func(q *state.Queue) bool {
		return doctor.KeptLetters(f.Figures[q.ID]) == 0
	})
	if len(keeping) == 0 {
		return nil
	}
	if !retry.Sleep(ctx, deadLetterGrace) {
		return ctx.Err()
	}
	f.EarlierFigures = map[uint64]info.Figures{}
	_, err := a.n.Masters.Figures(ctx, keeping, func(q *state.Queue, figures info.Figures) error {
		f.EarlierFigures[q.ID], f.Figures[q.ID] = f.Figures[q.ID], figures
		return nil
	})
	return err
}

// deadLetterCycles searches the virtual hosts of some queues for cycles of dead-letter routes in which messages multiply.
func (a doctorAdmin) deadLetterCycles(queues []*state.Queue) map[string][][]string {
	cycles := map[string][][]string{}
	for _, q := range queues {
		if _, searched := cycles[q.Vhost]; !searched {
			cycles[q.Vhost] = deadletter.MultiplyingCycles(a.n.View, q.Vhost)
		}
	}
	return cycles
}

// readDefinitionFacts copies the limits, users, policies, exchanges and parameters that the doctor checks from the metadata into f.
func readDefinitionFacts(s *state.State, f *doctor.Facts) {
	f.ConnectionLimits, f.UserLimits = probe.ConnectionLimits(s), s.AllUserLimits()
	f.QueueLimits = map[string]doctor.LimitUsage{}
	f.QueueCount, f.SessionQueues = s.QueueCount()-s.SessionQueueCount(), s.SessionQueueCount()
	if last := lastBackup(s); last > 0 {
		f.LastBackup = time.Unix(last, 0)
	}
	for _, u := range s.Users() {
		if rights.Policymaker.GrantedBy(u.Tags) && !rights.Administrator.GrantedBy(u.Tags) {
			f.Policymakers = append(f.Policymakers, u.Name)
		}
	}
	for _, g := range s.Globals() {
		if r, ok := parameter.ParseRestore(g.Name, g.Value); ok {
			f.Restores = append(f.Restores, r)
		}
	}
	for _, v := range s.Vhosts() {
		if limit, limited := s.VhostLimits(v.Name).Get(state.LimitQueues); limited {
			f.QueueLimits[v.Name] = doctor.LimitUsage{Count: int64(len(s.VhostQueues(v.Name))), Limit: limit}
		}
		f.Policies = slices.Concat(f.Policies, s.Policies(v.Name, false), s.Policies(v.Name, true)) // the users' and the operator policies
		f.Exchanges = append(f.Exchanges, s.Exchanges(v.Name)...)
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

// examine gives the only finding for a node whose application is stopped.
func (p *stoppedNodeAdmin) examine(context.Context, admin.Scope) (admin.Diagnosis, error) {
	return doctor.Unavailable(p.cfg.Node, "Its application was stopped with stop_app.",
		"Start it, or ask another node.",
		doctor.Command("rabbitmqctl", p.cfg.Node, "start_app")), nil
}
