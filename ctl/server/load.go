package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/dataplane/broker/config"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file imports the definitions that the configuration names (load_definitions) when a node starts. Every node does so at every start,
// so an import stores hashes of the file in the metadata. From those hashes, configured.File works out which definitions are still pending.

// logImport logs the definitions that an import has changed or ignored.
func (a definitionAdmin) logImport(r *admin.ImportReport) {
	const most = 100
	for i, l := range r.Lines {
		if i == most {
			a.cfg.Log.Warn("more definitions are changed or ignored", "node", a.cfg.Node, "count", len(r.Lines)+r.OmittedLines-most)
			return
		}
		a.cfg.Log.Warn("definition "+l.Outcome, "node", a.cfg.Node, "object", l.Subject, "reason", l.Reason, "cure", l.Remedy)
	}
}

// loadDefinitions imports the definitions that the configuration names, once this node has joined its cluster. Clients wait meanwhile. It
// returns an error if the cluster refuses the definitions. While the cluster is unavailable it retries, and it returns nil if ctx ends
// first.
func (a definitionAdmin) loadDefinitions(ctx context.Context, all []admin.Definition) error {
	if len(all) == 0 || a.cfg.Config.Witness {
		return nil
	}
	nodes, err := config.ParseNodeMap(a.cfg.Config.DefinitionsNodes)
	if err != nil {
		return err
	}
	options := check.Options{MapNodes: nodes, SkipRefused: a.cfg.Config.DefinitionsSkip}
	pause := 50 * time.Millisecond
	for {
		if !retry.Sleep(ctx, pause) {
			return nil
		}
		if !a.n.Joined() {
			continue
		}
		pending, r, err := a.applyPending(ctx, all, options)
		var refused *admin.Error
		var missing *state.Error
		switch {
		case errors.Is(err, errNotNew):
			return nil
		case errors.Is(err, errImportedMeanwhile):
			continue
		// DefinitionsOnce (definitions.skip_if_unchanged) means that unchanged definitions are not imported again.
		case err == nil && pending.Unchanged && a.cfg.Config.DefinitionsOnce:
			a.cfg.Log.Info("definitions not imported: they are those of the last import", "node", a.cfg.Node)
			return nil
		case err == nil && !r.Report.Imported:
			return configured.Refused(&r.Report)
		case err == nil:
			a.logImport(&r.Report)
			a.cfg.Log.Info("definitions imported", "node", a.cfg.Node, "objects", len(pending.Definitions),
				"users_and_permissions", !pending.KeepsRights)
			return nil
		case ctx.Err() != nil:
			return nil
		case errors.As(err, &refused) && refused.Code != admin.CodeUnavailable,
			errors.As(err, &missing) && (missing.Code == state.CodeLimit || missing.Code == state.CodeInvalid): // a retry would be refused again
			return fmt.Errorf("import the definitions that load_definitions names: %w", err)
		}
		pause = time.Second
		a.cfg.Log.Warn("cluster not ready for the definitions; trying again", "node", a.cfg.Node, "error", err)
	}
}

var errImportedMeanwhile = errors.New("another node has imported the same definitions meanwhile")

// applyPending imports the part of the configured definitions that this start of the node still has to import.
func (a definitionAdmin) applyPending(ctx context.Context, all []admin.Definition, o check.Options) (configured.Pending, check.Result, error) {
	// With ImportsFirstData, the definitions are only a new cluster's default user and virtual hosts, which a cluster in use must not get
	// again. apply calls Interrupted before it commits, and aborts the import on an error.
	if a.cfg.Config.ImportsFirstData() {
		o.Interrupted = a.requireEmpty
		r, err := a.apply(ctx, all, false, o) // false: not a dry run
		return configured.Pending{Definitions: all}, r, err
	}
	file := configured.NewFile(all, a.cfg.Config, a.cfg.Node)
	var pending configured.Pending
	var users []*state.User
	a.n.View(func(s *state.State) { pending, users = file.Pending(s), s.Users() })
	if !pending.Unchanged {
		o.Interrupted = func() (err error) {
			a.n.View(func(s *state.State) {
				if file.Outdated(pending, s) {
					err = errImportedMeanwhile
				}
			})
			return err
		}
	}
	// The marks store the file's hashes in the same change, so that a later start recognises this import.
	r, err := a.apply(ctx, pending.Definitions, false, o, pending.Marks...)
	if r.Report.Imported {
		a.warnOfAffectedUsers(configured.AffectedUsers(users, r.Commands))
	}
	return pending, r, err
}

// warnOfAffectedUsers warns of an import that may have undone an operator's changes to users.
func (a definitionAdmin) warnOfAffectedUsers(created, overwritten []string) {
	if len(created)+len(overwritten) > 0 {
		a.cfg.Log.Warn("load_definitions has created or overwritten users; if one was deleted or changed on purpose, repeat that and correct the file",
			"node", a.cfg.Node, "created", strings.Join(created, ", "), "overwritten", strings.Join(overwritten, ", "))
	}
}

var errNotNew = errors.New("the cluster has users or virtual hosts")

// requireEmpty returns errNotNew if the cluster has a user or a virtual host. It aborts the import of the initial definitions, which only a
// new cluster gets.
func (a definitionAdmin) requireEmpty() (err error) {
	a.n.View(func(s *state.State) {
		if len(s.Vhosts()) > 0 || len(s.Users()) > 0 {
			err = errNotNew
		}
	})
	return err
}
