package startup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/configured"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/config"
	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file is the part of check-config that depends on the machine and on the data directory. It rehearses a start, which means that it
// goes through the steps without changing anything.

// checkHosts returns an error for each listener that a start needs and could not open, because its host is not an address of this machine
// or this process may not use its port.
func checkHosts(cfg *config.Config) (faults error) {
	needed := []config.Listener{cfg.Internode.Listen}
	if !cfg.Witness {
		needed = slices.Concat(needed, cfg.Listeners, cfg.SSLListeners)
	}
	for _, p := range cfg.Ports(cfg.Plugins) {
		needed = append(needed, p.Listener)
	}
	for _, l := range needed {
		// A UDP socket passes the same checks of the kernel as the listener would, but no client can connect to it.
		socket, err := net.ListenPacket("udp", l.Address())
		switch {
		case err == nil:
			err = socket.Close()
		case errors.Is(err, unix.EADDRINUSE): // in use for UDP, which says nothing about TCP
			err = nil
		case errors.Is(err, unix.EACCES):
			err = fmt.Errorf("%w; choose a port from 1024 on, or give the node and this command the capability "+
				"CAP_NET_BIND_SERVICE", err)
		}
		if err != nil {
			faults = errors.Join(faults, fmt.Errorf("this machine cannot listen on %s: %w", l.Address(), err))
		}
	}
	return faults
}

// checkOwnFiles finds the first file of the node that this user cannot use, such as one that root has left.
func checkOwnFiles(dataDir string) error {
	for _, name := range []string{"lock", "members", "raft", "queues"} {
		root := filepath.Join(dataDir, name)
		if target, err := filepath.EvalSymlinks(root); err == nil { // it may be on a volume of its own
			root = target
		}
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			// A start needs neither the quarantine nor what other programs have added.
			if err == nil && path != root && (d.Name() == "aside" || vfs.IsForeign(d.Name())) {
				if d.IsDir() {
					return fs.SkipDir
				}
				return nil
			}
			if err == nil {
				err = unix.Access(path, unix.R_OK|unix.W_OK)
			}
			if err == nil || errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return fmt.Errorf("data directory %s: cannot use %s: %w", dataDir, path, err)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// toleratedAtStart are the refusals that do not fail a start: other nodes may be up by then.
var toleratedAtStart = []state.Code{state.CodeNoNode}

// rehearseStart goes through the steps of a start that depend on the metadata, on a copy of them.
func rehearseStart(
	ctx context.Context, settings broker.Config, cookieFile string, definitions []admin.Definition,
) error {
	cfg, err := settings.Offline()
	if err != nil {
		return err
	}
	// stored is nil if the node has no metadata, and unread is the error of reading them. ErrChanged means that the running node wrote them
	// meanwhile.
	stored, unread := offline.Metadata(cfg)
	if errors.Is(unread, offline.ErrChanged) {
		settings.Log.Warn("the metadata in the data directory were not checked", "error", unread)
	} else if err := checkMetadata(settings, cfg, stored, unread); err != nil {
		return err
	} else if stored == nil {
		if err := checkInOwnPeerList(ctx, settings); err != nil {
			return err
		}
	} else if err := checkCookieNotLost(settings.CookieKnown, cookieFile, len(stored.Nodes())); err != nil {
		// The start itself succeeds, and the service may have an option or a variable that this command was not given.
		settings.Log.Warn("unless the node gets its cookie from another --cookie-file or from RABBITMQ_ERLANG_COOKIE, "+
			"it will be locked out", "error", err)
	}
	if err := rehearseWithMetadata(settings, stored, unread, definitions); err != nil {
		return err
	}
	warnOfMissingFlags(settings.Log, stored)
	return nil
}

// rehearseWithMetadata brings the node up in the stored metadata, and tries the import of the definitions. unread is the error of reading
// the metadata.
func rehearseWithMetadata(settings broker.Config, stored *state.State, unread error, definitions []admin.Definition) error {
	tolerated := slices.Clone(toleratedAtStart)
	// the node may join a cluster that has the missing objects
	if stored == nil && (unread != nil || len(settings.Peers) > 1 || settings.JoinOnly) {
		tolerated = append(tolerated, state.CodeNotFound)
	}
	s, err := broker.Rehearse(settings, stored) // the metadata as they would be once the node is up
	if err != nil || settings.Witness {
		return err
	}
	definitions = configured.NewFile(definitions, settings.Config, settings.Node).Pending(s).Definitions
	if len(definitions) > 0 {
		err = rehearseImport(settings, func(read func(*state.State)) { read(s) }, definitions, tolerated)
	}
	definesUsers := slices.ContainsFunc(definitions, func(d admin.Definition) bool {
		return d.Section == admin.SectionUsers
	})
	definesUsers = definesUsers || settings.ImportsFirstData() && len(s.Vhosts()) == 0
	if err == nil && unread == nil && len(s.Users()) == 0 && !definesUsers && OnlyOwnUsers(settings.Config) {
		settings.Log.Warn("neither the data directory nor load_definitions has a user, so nobody can log in unless " +
			"the node joins a cluster")
	}
	return err
}

// checkInOwnPeerList returns an error for an empty node that is not in its own list of peers, unless one of the peers is running. Most often the
// list has the node under another name, and the node would wait for that name for ever.
func checkInOwnPeerList(ctx context.Context, settings broker.Config) error {
	listed := slices.ContainsFunc(settings.Peers, func(p config.Peer) bool { return p.Node == settings.Node })
	if len(settings.Peers) == 0 || listed || settings.JoinOnly {
		return nil
	}
	for _, p := range settings.Peers {
		if found, _ := link.Probe(ctx, p.Address); found == link.Alive {
			return nil
		}
	}
	return fmt.Errorf("%s is not in its own list of peers (cluster_formation), and none of those answers, so "+
		"it would wait for them: "+
		"add it to the list, give --node the name that the list has, or start the cluster that it is to join",
		settings.Node)
}

// rehearseImport checks that the configured definitions could be imported, without importing them. view gives it brief access to the
// metadata.
func rehearseImport(
	settings broker.Config, view func(func(*state.State)), all []admin.Definition, tolerated []state.Code,
) error {
	nodes, err := config.ParseNodeMap(settings.DefinitionsNodes)
	if err != nil {
		return err
	}
	var now *state.State
	view(func(s *state.State) { now = s.Clone() })
	r := check.File(all, now, check.Options{
		Node: settings.DeclareNode(), MapNodes: nodes, SkipRefused: settings.DefinitionsSkip,
		Hash: configured.Hasher(settings.Config), IgnoredCodes: tolerated,
		Defaults: configured.Defaults(settings.Config),
	})
	if r.Report.Refused > 0 && !settings.DefinitionsSkip {
		return configured.Refused(&r.Report)
	}
	whole, err := state.NewImport(r.Commands)
	if err != nil {
		return err
	}
	var refused *state.Error
	view(func(s *state.State) {
		refused = settings.Quotas.Check(s, whole)
		if refused != nil {
			return
		}
		limit := raftstore.QueueCounts{Ordinary: settings.Replication.MaxQueues(), Sessions: settings.MQTT.SessionLimit}
		_, refused = raftstore.RoomForQueues(s, s.Declarations(whole), raftstore.QueueCounts{}, limit)
	})
	if refused != nil {
		return fmt.Errorf("import the definitions that load_definitions names: nothing was imported: %w", refused)
	}
	return nil
}
