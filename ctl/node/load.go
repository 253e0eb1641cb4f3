package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
	"warren/retry"
)

// logImport notes what became of definitions that are not taken as they are.
func (a definitionAdmin) logImport(r *admin.ImportReport) {
	const most = 100
	for i, l := range r.Lines {
		if i == most {
			a.cfg.Log.Warn("more definitions are changed or ignored", "node", a.cfg.Node, "count", len(r.Lines)+r.More-most)
			return
		}
		a.cfg.Log.Warn("definition "+l.Outcome, "node", a.cfg.Node, "object", l.Subject, "reason", l.Reason, "cure", l.Cure)
	}
}

// loadDefinitions imports definitions once this node has joined its cluster; its clients are held meanwhile. What the cluster refuses is an error; while the cluster
// cannot take them, it is tried again until ctx ends, which is no error.
func (a definitionAdmin) loadDefinitions(ctx context.Context, all []admin.Definition) error {
	if len(all) == 0 || a.cfg.Config.Witness {
		return nil
	}
	nodes, err := config.ParseNodeMap(a.cfg.Config.DefinitionsNodes)
	if err != nil {
		return err
	}
	options := check.Options{MapNodes: nodes, Skip: a.cfg.Config.DefinitionsSkip}
	pause := 50 * time.Millisecond
	for {
		if !retry.Sleep(ctx, pause) {
			return nil
		}
		if !a.n.Joined() {
			continue
		}
		r, err := a.applyChanged(ctx, all, options)
		var refused *admin.Error
		var missing *state.Error
		switch {
		case errors.Is(err, errNotNew):
			return nil
		case errors.Is(err, errUnchanged):
			a.cfg.Log.Info("definitions not imported: they are those of the last import", "node", a.cfg.Node)
			return nil
		case err == nil && !r.Report.Imported:
			return configured.Refused(&r.Report)
		case err == nil:
			a.logImport(&r.Report)
			a.cfg.Log.Info("definitions imported", "node", a.cfg.Node, "objects", len(all))
			return nil
		case errors.As(err, &missing) && missing.Code == state.CodeFeature:
			pause = time.Minute // an upgrade is under way, which needs this node to serve
			a.n.AdmitClients()
			a.cfg.Log.Warn("the definitions wait for a feature flag", "node", a.cfg.Node, "error", err)
			continue
		case ctx.Err() != nil:
			return nil
		case errors.As(err, &refused) && refused.Code != admin.CodeUnavailable,
			errors.As(err, &missing) && (missing.Code == state.CodeLimit || missing.Code == state.CodeInvalid): // waiting lifts no limit
			return fmt.Errorf("import the definitions that load_definitions names: %w", err)
		}
		pause = time.Second
		a.cfg.Log.Warn("cluster not ready for the definitions; trying again", "node", a.cfg.Node, "error", err)
	}
}

var errUnchanged = errors.New("the definitions have not changed")

// applyChanged is apply, but heeds definitions.skip_if_unchanged.
func (a definitionAdmin) applyChanged(ctx context.Context, all []admin.Definition, o check.Options) (check.Result, error) {
	cfg := a.cfg.Config
	if cfg.ImportsFirstData() {
		o.Interrupted = a.requireEmpty
	}
	if !cfg.DefinitionsOnce || cfg.ImportsFirstData() {
		return a.apply(ctx, all, false, o)
	}
	// Nodes that start together all import. The first one serves clients at once, whose changes the others must not undo.
	mark := configured.ImportMark(all, cfg)
	var unchanged error
	o.Interrupted = func() error {
		a.n.View(func(s *state.State) {
			mark.Once = s.FeatureEnabled(state.FeatureRelease3)
			if configured.HasMark(s, mark) {
				unchanged = errUnchanged
			}
		})
		return unchanged
	}
	if err := o.Interrupted(); err != nil {
		return check.Result{}, err
	}
	return a.apply(ctx, all, false, o, mark)
}

var errNotNew = errors.New("the cluster has users or virtual hosts")

// requireEmpty is check.Options.Interrupted for firstDefinitions.
func (a definitionAdmin) requireEmpty() (err error) {
	a.n.View(func(s *state.State) {
		if len(s.Vhosts()) > 0 || len(s.Users()) > 0 {
			err = errNotNew
		}
	})
	return err
}
