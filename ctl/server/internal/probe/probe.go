// Package probe checks the health of a running node and writes the results into an admin.NodeReport. It also gathers the reports of the
// whole cluster, with one request for each member. Packages health and doctor judge them.
//
// A report consists of sections, each filled by one check (a "probe"). A "refusal" is a reason for which the node would turn a new client
// away. A "login service" is an external backend for authentication, such as LDAP. A "silent" peer does not answer. A node without a
// majority is "paused". An "adoption" moves a virtual host here from an old cluster.
package probe

import (
	"context"

	"warren/ctl/admin"
	"warren/ctl/server/internal/certificates"
	"warren/ctl/server/internal/httplisten"
	"warren/ctl/server/internal/startup"
	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
	"warren/dataplane/base/watchdog"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/host/alarms"
)

// Prober examines its own node, and gathers what the probers of the other members find.
type Prober struct {
	// Certificates are those of the node's listeners.
	Certificates certificates.Inventory

	cfg     launch.Config
	n       *broker.Node
	web     *httplisten.Server
	jobs    Jobs
	peer    func(name string) admin.Node
	restart *startup.RestartCheck
	trend   alarms.Trend   // samples of the free disk space, which predict the disk alarm
	stalled watchdog.Guard // remembers the checks that hang, by node and section
}

// Jobs holds the functions that list the node's work with other brokers.
type Jobs struct {
	Shovels   func(context.Context, admin.None) ([]info.Shovel, error)
	Links     func(context.Context, admin.None) ([]info.FederationLink, error)
	Adoptions func(context.Context, admin.None) ([]admin.LocalAdoptionStatus, error)
}

// New returns the Prober of a node, which reaches the other members through peer.
func New(cfg launch.Config, n *broker.Node, w *httplisten.Server, peer func(name string) admin.Node, jobs Jobs) *Prober {
	return &Prober{
		Certificates: certificates.Inventory{Config: cfg.Config, InUse: certificatesInUse(n, w)},
		cfg:          cfg, n: n, web: w, jobs: jobs, peer: peer, restart: startup.NewRestartCheck(cfg, n, peer),
	}
}

// Close waits for a dry run of the node's next start, if one is still running.
func (p *Prober) Close() { p.restart.Close() }

// Handlers answer the requests about the node's health.
func (p *Prober) Handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleQuery(admin.Report, func(ctx context.Context, q admin.ReportQuery) (admin.NodeReport, error) {
			return p.reportOf(ctx, p.cfg.Node, q.Sections...), nil
		}),
		admin.HandleQuery(admin.Status, p.Status),
		admin.HandleQuery(admin.GetClusterVisibility, asQueryHandler(p.Visibility)),
		admin.HandleList(admin.Refusals, p.refusals),
		admin.HandleList(admin.ListPortReadiness, p.portProspects),
		admin.HandleList(admin.LoginFaults, p.loginFaults),
		admin.HandleQuery(admin.InService, p.inService),
		admin.HandleQuery(admin.ProbeLogins, p.loginsProven),
		admin.HandleList(admin.ShortOfDescriptors, p.shortOfDescriptors),
		admin.HandleQuery(admin.TryCredentials, p.restart.TryCredentials),
	}
}

func asQueryHandler[T any](get func() T) func(context.Context, admin.None) (T, error) {
	return func(context.Context, admin.None) (T, error) { return get(), nil }
}

// ownProbes returns, for each section of a report, the check that fills that section of r for this node.
func (p *Prober) ownProbes(r *admin.NodeReport) probes {
	return probes{
		admin.ReportStatus:              probeInto(&r.Status, p.Status),
		admin.ReportVisibility:          probeInto(&r.Knowledge, asQueryHandler(p.Visibility)),
		admin.ReportListeners:           probeInto(&r.Listeners, asQueryHandler(p.Listeners)),
		admin.ReportRefusals:            probeInto(&r.Refusals, p.refusals),
		admin.ReportProtocols:           probeInto(&r.Protocols, p.protocols),
		admin.ReportPorts:               probeInto(&r.Prospects, p.portProspects),
		admin.ReportLogins:              probeInto(&r.LoginFaults, p.loginFaults),
		admin.ReportDisk:                probeInto(&r.DiskFault, p.diskFault),
		admin.ReportNewLinks:            probeInto(&r.LinkFaults, p.tryLinks),
		admin.ReportRestart:             probeInto(&r.RestartFaults, p.restartFaults),
		admin.ReportTLS:                 probeInto(&r.TLSFaults, p.tlsFaults),
		admin.ReportCertificates:        probeInto(&r.Certificates, p.Certificates.List),
		admin.ReportRevocation:          probeInto(&r.Lists, p.Certificates.RevocationLists),
		admin.ReportShovels:             probeInto(&r.Shovels, p.jobs.Shovels),
		admin.ReportFederation:          probeInto(&r.Links, p.jobs.Links),
		admin.ReportVitals:              probeInto(&r.Vitals, asQueryHandler(p.n.Readings)),
		admin.ReportQuarantine:          probeInto(&r.Quarantine, p.quarantine),
		admin.ReportRefusedDeclarations: probeInto(&r.Refused, sessionListProbe(p.n, (*session.Service).RefusedDeclarations)),
		admin.ReportFormerDeclarers:     probeInto(&r.Former, sessionListProbe(p.n, (*session.Service).FormerDeclarers)),
	}
}

func (p *Prober) restartFaults(ctx context.Context, _ admin.None) ([]admin.TLSFault, error) {
	return p.restart.Faults(ctx, fullRestartCheckTimeout), nil
}

// sessionListProbe makes a probe of a list about the node's clients. The list is empty while the node is not up, since it has no clients then.
func sessionListProbe[T any](n *broker.Node, list func(*session.Service) []T) func(context.Context, admin.None) ([]T, error) {
	return asQueryHandler(func() []T {
		sessions, err := n.Sessions()
		if err != nil {
			return nil
		}
		return list(sessions)
	})
}
