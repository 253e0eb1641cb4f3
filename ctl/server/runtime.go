package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/redact"
	"warren/ctl/server/internal/certificates"
	"warren/ctl/server/internal/recorder"
	"warren/ctl/server/launch"
	"warren/ctl/server/logtail"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/config"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// process answers the operators' requests that concern the process itself. They work whether the application runs or is stopped.
type process struct {
	cfg          launch.Config
	certificates certificates.Inventory
}

func (p process) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleAction(admin.SetLogLevel, p.setLogLevel),
		admin.HandleAction(admin.RotateLogs, p.rotateLogs),
		admin.HandleAction(admin.CollectGarbage, p.collectGarbage),
		admin.HandleRows(admin.Log, p.log),
		admin.HandleList(admin.Resolve, p.resolve),
		admin.HandleQuery(admin.Process, p.describe),
		admin.HandleList(admin.Certificates, p.certificates.List),
	}
}

// runtimeAdmin reads and changes the settings and counters that last as long as this node runs.
type runtimeAdmin struct {
	*adapter
	recorder *recorder.Recorder
}

func (a runtimeAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleAction(admin.SetMemoryLimit, a.setMemoryLimit),
		admin.HandleAction(admin.SetDiskFreeLimit, a.setDiskFreeLimit),
		admin.HandleRows(admin.Events, a.events),
		admin.HandleList(admin.Environment, a.environment),
		admin.HandleAction(admin.SetDiskMonitoring, func(_ context.Context, s admin.Switch) error {
			a.n.Alarms.SetDiskMonitoring(s.On)
			return nil
		}),
		admin.HandleList(admin.Logins, a.logins),
		admin.HandleAction(admin.ResetLogins, a.resetLogins),
		admin.HandleAction(admin.TrackLoginSources, a.trackLoginSources),
		admin.HandleQuery(admin.Activity, a.activity),
		admin.HandleAction(admin.SuspendListeners, a.suspendListeners),
		admin.HandleAction(admin.ResumeListeners, a.resumeListeners),
		admin.HandleQuery(admin.SwitchPlugins, a.switchPlugins),
	}
}

// setLogLevel sets one level for the whole log, including the outputs and categories that have levels of their own (OwnLogLevels).
func (p process) setLogLevel(_ context.Context, t admin.ObjectName) error {
	l, err := config.ParseLogLevel(t.Name)
	if err != nil {
		return admin.Errorf(admin.CodeValidation, "%v", err)
	}
	p.cfg.LogLevel.Set(l)
	for _, own := range p.cfg.OwnLogLevels {
		own.Set(l)
	}
	return nil
}

func (p process) rotateLogs(context.Context, admin.None) error {
	if p.cfg.RotateLog == nil {
		return admin.Errorf(admin.CodeRefused, "the node logs to standard error, so there is no file to rotate; set log.dir or log.file to log to a file")
	}
	return p.cfg.RotateLog()
}

func (p process) collectGarbage(context.Context, admin.None) error {
	p.cfg.Machine.ReturnMemory()
	return nil
}

// log sends the last lines of the node's log. With q.Follow it goes on to send new lines, for the requested time or until ctx ends.
func (p process) log(ctx context.Context, q admin.LogQuery, row func(admin.LogLine) error) error {
	if !q.Follow {
		for _, line := range p.cfg.LogTail.Last(q.Lines) {
			if err := row(admin.LogLine{Text: line}); err != nil {
				return err
			}
		}
		return nil
	}
	ctx, cancel := withOptionalTimeout(ctx, q.For)
	defer cancel()
	return p.cfg.LogTail.Follow(ctx, q.Lines, func(l logtail.Line) error { return row(admin.LogLine(l)) })
}

// withOptionalTimeout returns a context that ends after d, or ctx itself if d is not positive.
func withOptionalTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d)
}

// resolve looks a host name up with this node's resolver, and returns its addresses of one family.
func (p process) resolve(ctx context.Context, q admin.HostQuery) (out []string, _ error) {
	if q.Network != "ip4" && q.Network != "ip6" {
		return nil, admin.Errorf(admin.CodeValidation, "the address family must be ip4 or ip6, not %q", q.Network)
	}
	all, err := net.DefaultResolver.LookupIP(ctx, q.Network, q.Host)
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return nil, admin.Errorf(admin.CodeNotFound, "nxdomain")
	case errors.As(err, &dns):
		return nil, admin.Errorf(admin.CodeNotFound, "%s", dns.Err)
	case err != nil:
		return nil, fmt.Errorf("resolve %s: %w", q.Host, err)
	}
	for _, ip := range all {
		out = append(out, ip.String())
	}
	return out, nil
}

func (a runtimeAdmin) setMemoryLimit(_ context.Context, t admin.Threshold) error {
	a.n.Alarms.SetMemoryLimit(config.Limit{Absolute: t.Absolute, Relative: t.Relative})
	return nil
}

func (a runtimeAdmin) setDiskFreeLimit(_ context.Context, t admin.Threshold) error {
	a.n.Alarms.SetDiskFreeLimit(config.Limit{Absolute: t.Absolute, Relative: t.Relative})
	return nil
}

// events streams the node's events whose names match the pattern, for the requested time or until ctx ends.
func (a runtimeAdmin) events(ctx context.Context, q admin.EventQuery, row func(admin.Event) error) error {
	pattern, err := policy.NewMatcher(q.Pattern)
	if err != nil {
		return admin.Errorf(admin.CodePattern, "%v", err)
	}
	ctx, cancel := withOptionalTimeout(ctx, q.For)
	defer cancel()
	return a.n.Events.Watch(ctx, func(e events.Event) error {
		if ok, err := pattern.Match(e.Name); err != nil || !ok {
			return nil
		}
		fields := make(format.Map, len(e.Fields))
		for i, f := range e.Fields {
			fields[i] = format.Pair{Name: f.Name, Value: f.Value}
		}
		text, err := format.JSON(fields)
		if err != nil {
			return fmt.Errorf("encode the event %s: %w", e.Name, err)
		}
		return row(admin.Event{Name: e.Name, At: e.At.UnixMilli(), Fields: text, Missed: e.Missed})
	})
}

// logins returns the counts of failed and successful logins: by source if s is on, and otherwise their sum.
func (a runtimeAdmin) logins(_ context.Context, s admin.Switch) (out []admin.LoginCount, _ error) {
	sum, bySource := a.n.Clients.Logins.Counts()
	all := []clients.LoginCount{sum}
	if s.On {
		all = bySource
	}
	for _, l := range all {
		out = append(out, admin.LoginCount{Protocol: "amqp091", Source: l.Source, User: l.User, Failed: l.Failed, Succeeded: l.Succeeded})
	}
	return out, nil
}

func (a runtimeAdmin) resetLogins(context.Context, admin.None) error {
	a.n.Clients.Logins.Reset()
	return nil
}

func (a runtimeAdmin) trackLoginSources(_ context.Context, s admin.Switch) error {
	a.n.Clients.Logins.Track(s.On)
	return nil
}

func (a runtimeAdmin) suspendListeners(context.Context, admin.None) error {
	s := a.n.Clients.Server()
	if s == nil {
		return refusal(broker.ErrNotUp)
	}
	s.Suspend()
	return nil
}

func (a runtimeAdmin) resumeListeners(context.Context, admin.None) error {
	err := a.n.ResumeListeners()
	if errors.Is(err, broker.ErrStaysClosed) {
		return admin.Errorf(admin.CodeRefused, "%v", err)
	}
	return refusal(err)
}

// switchPlugins enables and disables protocol plugins, and returns those that are enabled afterwards.
func (a runtimeAdmin) switchPlugins(_ context.Context, q admin.PluginSwitch) ([]string, error) {
	err := a.n.SwitchPlugins(q.Enable, q.Disable)
	if err != nil && !errors.Is(err, broker.ErrNotUp) {
		return nil, admin.Errorf(admin.CodeRefused, "%v", err)
	}
	return a.n.Plugins(), refusal(err)
}

// environment lists the effective settings, including those changed at run time, with their secrets hidden.
func (a runtimeAdmin) environment(context.Context, admin.None) (out []admin.Setting, _ error) {
	c := *a.cfg.Config
	c.MemoryLimit, c.DiskFree = a.n.Alarms.Limits()
	c.LogLevel = a.cfg.LogLevel.Level()
	// If all outputs and categories have the general level, as after set_log_level, their configured levels are not listed.
	if !slices.ContainsFunc(a.cfg.OwnLogLevels, func(own *slog.LevelVar) bool { return own.Level() != c.LogLevel }) {
		c.Log = c.Log.WithoutOwnLevels()
	}
	for _, s := range c.Settings() {
		out = append(out, admin.Setting{Name: s.Key, Value: redact.Setting(s.Key, s.Value)})
	}
	return out, nil
}

// activity returns this node's counters, from which the metrics and the overview are made.
func (a runtimeAdmin) activity(_ context.Context, q admin.ActivityQuery) (admin.NodeActivity, error) {
	if q.TrafficOnly {
		return admin.NodeActivity{Traffic: a.n.Traffic.Sums()}, nil
	}
	out := admin.NodeActivity{Churn: a.n.Traffic.Messages(a.n.Traffic.Node), Traffic: a.n.Traffic.Sums(), Sizes: a.n.Traffic.Sizes()}
	out.Total, out.Sockets, out.Discards = a.n.Traffic.Total(), a.n.Traffic.Sockets.Counts(), a.n.Traffic.Deaths.Discards()
	out.AbandonedLetters = a.n.Traffic.Deaths.Abandoned()
	out.ExpiredWithQueues = a.n.Traffic.Deaths.ExpiredWithQueues()
	out.Defects, out.SecondDiskTimeouts = a.n.Traffic.Defects.Load(), a.n.Traffic.SecondDiskTimeouts.Load()
	out.Deaths, out.Protocols = a.n.Traffic.Deaths.All(), a.n.Traffic.Protocols()
	out.QueueTypes, out.Streams = a.n.Traffic.QueueTypes(), a.n.Traffic.Streams.All()
	out.Vitals = a.n.Totals()
	out.ConfiguredNodes = len(a.cfg.Config.Peers)
	out.Events, out.LastLoss = a.recorder.Counts()
	a.n.View(func(s *state.State) {
		out.ClusterID, out.ClusterName, out.LastBackup = s.ClusterID(), s.ClusterName(), lastBackup(s)
		out.Standbys, out.Sealed = a.standbys.now(s, a.n.Now()), s.Seal().IsSet()
		for _, q := range s.Queues() {
			if q.Master == a.cfg.Node {
				out.Masters++
			}
		}
	})
	out.ClusterID = cmp.Or(out.ClusterID, a.n.ClusterOfData()) // alerts need the ID even from a node without a majority
	return out, nil
}
