package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
	"warren/dataplane/broker/host/datadir"
)

// This file decides a node's name and data directory, and guards against a start without its data. Warren's container image needs the most
// care (inImage): a new container may get a new host name, and its volume may be missing. volume.Layout says where that image keeps the
// data.

// defaultNode is the name that the environment and the host give a node.
func defaultNode(env Env) (string, error) {
	return locate.NodeName(cmp.Or(env.Getenv("RABBITMQ_NODENAME"), locate.DefaultName), env.Hostname)
}

// inheritedNodeName returns the name that a node really has. If node is merely the default name derived from a container's generated host name,
// that is the name of the earlier container's node whose data are on the volume. Otherwise it is node itself.
func inheritedNodeName(node string, env Env) string {
	layout, inImage := volume.DetectLayout(env.Getenv)
	if _, host, _ := strings.Cut(env.Getenv("RABBITMQ_NODENAME"), "@"); !inImage || host != "" {
		return node
	}
	if own, err := defaultNode(env); err != nil || own != node {
		return node
	}
	return layout.Name(node)
}

// hostOfNode returns the host on which a node runs. That is the host in its name, unless this container has inherited the name from an
// earlier one (see inheritedNodeName).
func hostOfNode(node string, env Env) string {
	if own, err := defaultNode(env); err == nil && inheritedNodeName(own, env) == node {
		node = own
	}
	_, host, _ := strings.Cut(node, "@")
	return host
}

// dataDir returns the node's data directory. flag is --data, and takes precedence. The default is on a container's volume, or else below
// RABBITMQ_MNESIA_BASE as in RabbitMQ, or else below the user's or the system's directory for data.
func dataDir(flag, node string, env Env) (string, error) {
	layout, inImage := volume.DetectLayout(env.Getenv)
	dir := filepath.Join(volume.SystemDir, node)
	switch base, home := env.Getenv("RABBITMQ_MNESIA_BASE"), env.Getenv("HOME"); {
	case flag != "":
		dir = flag
	case inImage:
		dir = layout.DataDir(node)
	case base != "":
		dir = filepath.Join(base, node)
	case os.Getuid() != 0 && home != "":
		dir = filepath.Join(home, ".local", "share", "warren", node)
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("data directory: %w", err)
	}
	return abs, nil
}

// checkDataDir runs before anything is written to the data directory. It refuses a start if the volume is missing, is inaccessible or holds
// RabbitMQ's data, and collects lesser warnings in s. flag is --data.
func checkDataDir(s *launch.Config, flag string, env Env) error {
	layout, inImage := volume.DetectLayout(env.Getenv)
	node, dir := s.Node, s.DataDir
	if err := volume.NewGuard(dir, env.Getenv).Check(); err != nil {
		return err // not a configuration error, so that a service manager retries until the volume is mounted
	}
	if err := refuseServicesName(*s, serviceDataDir, flag, env); err != nil {
		return err
	}
	if !inImage || flag != "" {
		if volume.IsRabbitMQ(dir) {
			s.DataNotes = []string{volume.RabbitMQNote(dir)}
		}
		if inImage {
			s.DataMisplaced = layout.OffVolumeWarning(dir)
		}
		return nil
	}
	s.DataNotes, s.DataMisplaced = layout.Notes(node), layout.MisplacedWarning(node)
	err := layout.Check(node, env.Getenv(volume.IgnoreVariable) == "true")
	if closed := new(volume.PermissionError); errors.As(err, &closed) {
		err = fmt.Errorf("%w. Run the image warren:%s-root without naming a user: it takes the directory over and drops its "+
			"rights. Or name the directory's owner as the container's user, or give it away on the host, with chown -R %d", err, Version, os.Getuid())
	}
	if err != nil {
		return configError(err)
	}
	return nil
}

// serviceDataDir is the data directory that packaging/warren.service names.
const serviceDataDir = volume.SystemDir + "/data"

// refuseServicesName keeps rabbitmq-server from starting an empty node in place of the packaged service's, whose data are in serviceDir.
// In RabbitMQ the command and the service start the same node, so the user would not expect a second set of queues. flag is --data.
func refuseServicesName(s launch.Config, serviceDir, flag string, env Env) error {
	getenv := env.Getenv
	if env.processGetenv != nil { // the service ignores a base in the host's files too
		getenv = env.processGetenv
	}
	dirIsNamed := flag != "" || getenv("RABBITMQ_MNESIA_BASE") != ""
	if !env.asRabbitMQServer || dirIsNamed {
		return nil
	}
	if id, err := datadir.ReadIdentity(serviceDir); err != nil || id.Node != s.Node {
		return nil
	}
	return configError(fmt.Errorf("node %s belongs to the service, which keeps its data in %s; start it with 'systemctl start warren', "+
		"or give another node its own RABBITMQ_NODENAME", s.Node, serviceDir))
}

// recordVolumes notes which volumes hold the node's data, so that checkDataDir refuses a later start without them.
func recordVolumes(s launch.Config, env Env) {
	guard := volume.NewGuard(s.DataDir, env.Getenv)
	replaced, err := guard.Record()
	for _, point := range replaced {
		s.Log.Warn("the volume lacks the data that the node had there, so the node takes it for a new disk", "node", s.Node, "path", point)
	}
	if err != nil && !(guard.InContainer && errors.Is(err, syscall.EROFS)) { // a read-only container has no place for a note
		s.Log.Warn("the node may not notice at a later start that its volume is missing; let it write to "+volume.NotesDir,
			"node", s.Node, "error", err)
	}
}

func logDataNotes(s launch.Config) {
	if s.DataMisplaced != "" {
		s.Log.Warn(s.DataMisplaced, "node", s.Node)
	}
	for _, note := range s.DataNotes {
		s.Log.Warn(note, "node", s.Node)
	}
}

// warnOfOverriddenBase warns if flag, which is --data, overrides RABBITMQ_MNESIA_BASE. The systemd unit passes that flag and must keep it:
// a node that began to follow the variable would start without its data.
func warnOfOverriddenBase(s launch.Config, flag string, env Env) {
	base := env.Getenv("RABBITMQ_MNESIA_BASE")
	if flag == "" || base == "" || strings.HasPrefix(s.DataDir+"/", filepath.Clean(base)+"/") {
		return
	}
	s.Log.Warn("environment variable has no effect", "variable", "RABBITMQ_MNESIA_BASE", "reason",
		"--data names "+s.DataDir+"; to use another disk, stop the node, move that directory, and put a link in its place")
}
