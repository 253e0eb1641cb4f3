package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"warren/ctl/admin"
	"warren/ctl/format"
	"warren/ctl/launch"
	"warren/ctl/logtail"
	"warren/dataplane/broker"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/events"
	"warren/metadata/policy"
)

// process is what operators ask of the process itself, whether its application runs or not.
type process struct {
	cfg launch.Config
	// inUse says what the listener of a protocol works with; nil while the application does not run.
	inUse func(protocol string) clienttls.InUse
}

func (p process) handlers() []admin.Handler {
	return []admin.Handler{
		admin.SetLogLevel.By(p.setLogLevel), admin.RotateLogs.By(p.rotateLogs), admin.CollectGarbage.By(p.collectGarbage), admin.Log.By(p.log), admin.Resolve.From(p.resolve),
		admin.Process.By(p.describe),
		admin.Certificates.From(func(context.Context, admin.None) ([]admin.Certificate, error) { return p.certificates(), nil }),
		admin.RevocationLists.From(p.revocationLists),
	}
}

func (a *adapter) runtimeHandlers() []admin.Handler {
	return []admin.Handler{
		admin.SetMemoryLimit.By(a.setMemoryLimit), admin.SetDiskFreeLimit.By(a.setDiskFreeLimit), admin.Events.By(a.events), admin.Environment.From(a.environment),
		admin.SetDiskMonitoring.By(func(_ context.Context, s admin.Switch) error {
			a.n.Alarms.SetDiskMonitoring(s.On)
			return nil
		}),
		admin.Logins.From(a.logins), admin.ResetLogins.By(a.resetLogins), admin.TrackLoginSources.By(a.trackLoginSources),
		admin.Activity.By(a.activity), admin.Series.From(a.series), admin.SuspendListeners.By(a.suspendListeners), admin.ResumeListeners.By(a.resumeListeners),
		admin.SwitchPlugins.By(a.switchPlugins),
	}
}

func (p process) setLogLevel(_ context.Context, t admin.Named) error {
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

func (p process) log(ctx context.Context, q admin.LogQuery, row func(admin.LogLine) error) error {
	if !q.Follow {
		for _, line := range p.cfg.LogTail.Last(q.Lines) {
			if err := row(admin.LogLine{Text: line}); err != nil {
				return err
			}
		}
		return nil
	}
	ctx, cancel := lasting(ctx, q.For)
	defer cancel()
	return p.cfg.LogTail.Follow(ctx, q.Lines, func(l logtail.Line) error { return row(admin.LogLine(l)) })
}

// lasting ends a context after a duration, if one is given.
func lasting(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d)
}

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

func (a *adapter) setMemoryLimit(_ context.Context, t admin.Threshold) error {
	a.n.Alarms.SetMemoryLimit(config.Limit{Absolute: t.Absolute, Relative: t.Relative})
	return nil
}

func (a *adapter) setDiskFreeLimit(_ context.Context, t admin.Threshold) error {
	a.n.Alarms.SetDiskFreeLimit(config.Limit{Absolute: t.Absolute, Relative: t.Relative})
	return nil
}

func (a *adapter) events(ctx context.Context, q admin.EventQuery, row func(admin.Event) error) error {
	pattern, err := policy.NewMatcher(q.Pattern)
	if err != nil {
		return admin.Errorf(admin.CodePattern, "%v", err)
	}
	ctx, cancel := lasting(ctx, q.For)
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

func (a *adapter) logins(_ context.Context, s admin.Switch) (out []admin.LoginCount, _ error) {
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

func (a *adapter) resetLogins(context.Context, admin.None) error {
	a.n.Clients.Logins.Reset()
	return nil
}

func (a *adapter) trackLoginSources(_ context.Context, s admin.Switch) error {
	a.n.Clients.Logins.Track(s.On)
	return nil
}

func (a *adapter) suspendListeners(context.Context, admin.None) error {
	s := a.n.Clients.Server()
	if s == nil {
		return refusal(broker.ErrNotUp)
	}
	s.Suspend()
	return nil
}

func (a *adapter) resumeListeners(context.Context, admin.None) error {
	err := a.n.ResumeListeners()
	if errors.Is(err, broker.ErrStaysClosed) {
		return admin.Errorf(admin.CodeRefused, "%v", err)
	}
	return refusal(err)
}
