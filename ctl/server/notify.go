package server

import (
	"context"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"warren/ctl/server/launch"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// notifySystemd reports to systemd that the node is up, and keeps its status text current, if systemd started this process with Type=notify. A
// node that waits for other nodes counts as up, too, because a script that starts the nodes one after the other would otherwise wait for
// ever at the first. ctx ends when the node stops.
func (a *application) notifySystemd(ctx context.Context) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for said := ""; ; {
		if text := a.systemdStatus(); text != "" && text != said {
			sent, err := daemon.SdNotify(false, daemon.SdNotifyReady+"\nSTATUS="+text)
			if err != nil {
				a.cfg.Log.Warn("cannot notify systemd", "error", err)
			}
			if !sent {
				return
			}
			said = text
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// reportStart calls the launch configuration's Opened and Ready. It logs the end of the start in RabbitMQ's words, for which Testcontainers
// and many scripts wait.
func (a *application) reportStart(ctx context.Context) {
	if a.cfg.Opened != nil {
		a.cfg.Opened()
	}
	for began := time.Now(); !a.n.Ready(); {
		// The pause grows with the wait, so that it delays a quick start hardly at all, and costs a waiting node little.
		retry.Sleep(ctx, min(time.Millisecond+time.Since(began)/50, 100*time.Millisecond))
		if ctx.Err() != nil {
			return
		}
	}
	a.cfg.Log.Info("Server startup complete; the node is ready", "node", a.cfg.Node)
	if a.cfg.Ready != nil {
		a.cfg.Ready(launch.Ready{Listeners: a.prober.Listeners(), HasDefaultUser: a.hasDefaultUser()})
	}
}

// hasDefaultUser reports whether the configuration's default user exists, and has the configured password.
func (a *application) hasDefaultUser() (has bool) {
	a.n.View(func(s *state.State) {
		user, found := s.User(a.cfg.Config.DefaultUser)
		has = found && user.CheckPassword(string(a.cfg.Config.DefaultPassword))
	})
	return has
}

// systemdStatus describes the node's state in a few words. It returns "" while the node starts.
func (a *application) systemdStatus() string {
	if why := a.n.PauseReason(); why != "" {
		return "paused: " + why
	}
	if why := a.n.WaitReason(); why != "" {
		return "waiting: " + why
	}
	if a.n.Maintenance.Active() {
		return "in maintenance"
	}
	if a.n.Ready() {
		return "serving clients"
	}
	return ""
}
