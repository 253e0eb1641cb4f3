package node

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
	"warren/retry"
)

// readDefinitions reads the file of definitions that the configuration names, or all files of that directory whose names end in
// .json, in the order of their names. An empty path has none.
func readDefinitions(path string) (all []admin.Definition, err error) {
	if path == "" {
		return nil, nil
	}
	files := []string{path}
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("load_definitions: %w", err)
	}
	if info.IsDir() {
		if files, err = filepath.Glob(filepath.Join(path, "*.json")); err != nil {
			return nil, fmt.Errorf("load_definitions: %w", err)
		}
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("load_definitions: %w", err)
		}
		some, err := definitions.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("load_definitions: %s: %w", file, err)
		}
		all = append(all, some...)
	}
	return all, nil
}

// checkDefinitions finds what is wrong with definitions whatever the cluster holds, so that a node with a bad file does not even begin to
// serve clients.
func checkDefinitions(all []admin.Definition, cfg *config.Config) error {
	if cfg.DefinitionsSkip {
		return nil
	}
	r := check.File(all, state.New().Image(), check.Options{Alone: true, Hash: hasher(cfg)})
	return refusedDefinitions(&r.Report)
}

// refusedDefinitions is an error with a line for each definition that is refused, or nil.
func refusedDefinitions(r *admin.ImportReport) error {
	if r.Refused == 0 {
		return nil
	}
	var b strings.Builder
	for _, l := range r.Lines {
		if l.Outcome == admin.ImportRefused {
			b.WriteString("\n  " + l.String())
		}
	}
	return fmt.Errorf("import the definitions that load_definitions names: nothing was imported, since %d are refused "+
		"(warren.load_definitions.skip_unsupported leaves them out):%s", r.Refused, b.String())
}

// logImport notes what became of definitions that are not taken as they are.
func (a *adapter) logImport(r *admin.ImportReport) {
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
func (a *adapter) loadDefinitions(ctx context.Context, all []admin.Definition) error {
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
			return refusedDefinitions(&r.Report)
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
func (a *adapter) applyChanged(ctx context.Context, all []admin.Definition, o check.Options) (check.Result, error) {
	cfg := a.cfg.Config
	if cfg.ImportsFirstData() {
		o.Interrupted = a.requireEmpty
	}
	if !cfg.DefinitionsOnce || cfg.ImportsFirstData() {
		return a.apply(ctx, all, false, o)
	}
	// Nodes that start together all import. The first one serves clients at once, whose changes the others must not undo.
	mark := importMark(all, cfg)
	var unchanged error
	o.Interrupted = func() error {
		a.n.View(func(s *state.State) {
			if mark.Once = s.FeatureEnabled(state.FeatureRelease3); hasMark(s, mark) {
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

// importMark sets admin.ImportedParameter for definitions.
func importMark(all []admin.Definition, cfg *config.Config) *state.SetGlobalParameter {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", cfg.DefinitionsNodes) // hashes take everything
	for _, d := range all {
		_, _ = fmt.Fprintf(h, "%q%q", d.Section, d.JSON)
	}
	return &state.SetGlobalParameter{Name: admin.ImportedParameter, Value: fmt.Sprintf(`"%x"`, h.Sum(nil))}
}

func hasMark(s *state.State, mark *state.SetGlobalParameter) bool {
	return slices.ContainsFunc(s.Globals(), func(g *state.Global) bool { return g.Name == mark.Name && g.Value == mark.Value })
}

// provideEventExchange creates the event exchange if the configuration asks for it. It tries until it succeeds or ctx ends.
func (a *adapter) provideEventExchange(ctx context.Context) {
	if !a.cfg.Config.EventExchange {
		return
	}
	for backoff := (retry.Backoff{First: 50 * time.Millisecond, Max: time.Minute}); backoff.Wait(ctx); {
		if !a.n.Joined() {
			continue
		}
		err := a.setEventExchange(ctx, admin.Switch{On: true})
		if err == nil || ctx.Err() != nil {
			return
		}
		a.cfg.Log.Warn("event exchange not created; trying again", "node", a.cfg.Node, "error", err)
	}
}
