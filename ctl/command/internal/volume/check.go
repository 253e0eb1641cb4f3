package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// IgnoreVariable, if it is "true", lets a new node start beside RabbitMQ's data.
const IgnoreVariable = "WARREN_IGNORE_RABBITMQ_DATA"

// PermissionError reports a directory that the node's user has no permission to use.
type PermissionError struct{ Dir string }

// Error implements error.
func (e *PermissionError) Error() string {
	return fmt.Sprintf("user %d may not use the directory %s", os.Getuid(), e.Dir)
}

// Check refuses a start if the node cannot access its directories (*PermissionError). Unless ignoreRabbitMQ is set, it also refuses a new node
// on a volume with RabbitMQ's data, because the empty node would be mistaken for that RabbitMQ.
func (l Layout) Check(node string, ignoreRabbitMQ bool) error {
	own := l.DataDir(node)
	// Data under another host name that a container engine has generated do not prevent the start, since a new RabbitMQ container would
	// ignore them too. Notes reports them.
	found := slices.DeleteFunc(l.rabbitMQDataDirs(), func(dir string) bool {
		_, host, _ := strings.Cut(filepath.Base(dir), "@")
		return dir != l.rabbitDir(node) && generatedHost.MatchString(host)
	})
	if len(found) > 0 && !hasWarrenData(own) && !ignoreRabbitMQ {
		return fmt.Errorf("%s\nThe node does not start, because it would have none of those users, queues and messages. "+
			"To start empty and leave RabbitMQ's files as they are, set %s=true", RabbitMQNote(found...), IgnoreVariable)
	}
	// The data directory may not exist yet, so its nearest existing ancestor must be writable.
	existing := own
	for !hasAny(existing, ".") && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
	}
	if accessDenied(existing, unix.W_OK) {
		return &PermissionError{existing}
	}
	if hasWarrenData(own) {
		return nil
	}
	// An unreadable directory may hide the node's data, so the node must not start empty.
	places := []string{filepath.Join(l.Home, ownDir), l.baseForNewNode(node)}
	if !ignoreRabbitMQ {
		places = append(places, l.mnesia(), l.BitnamiDir())
	}
	// The directory of a node is named after the node, and so has an "@" in its name.
	named := slices.DeleteFunc(children(places...), func(dir string) bool { return !strings.Contains(filepath.Base(dir), "@") })
	for _, dir := range append(places, named...) {
		if accessDenied(dir, unix.R_OK) {
			return &PermissionError{dir}
		}
	}
	return nil
}

// accessDenied reports whether the user lacks permission to enter dir with the given access right.
func accessDenied(dir string, right uint32) bool {
	return errors.Is(unix.Access(dir, right|unix.X_OK), fs.ErrPermission)
}

// rabbitMQDataDirs returns the directories that hold data of RabbitMQ's nodes.
func (l Layout) rabbitMQDataDirs() []string {
	return slices.DeleteFunc(l.rabbitDirs(), func(dir string) bool { return !IsRabbitMQ(dir) })
}

// RabbitMQNote returns the message that tells the operator how to migrate RabbitMQ's data in dirs.
func RabbitMQNote(dirs ...string) string {
	return "RabbitMQ has left data in " + shortList(dirs) + ", which Warren cannot read. To bring them over, run RabbitMQ on them " +
		"and Warren on another volume, and use 'warren adopt' (docs/migrating/adopt.md)."
}

// MisplacedWarning returns a warning, in whole sentences, if the node's data are not on the volume, or else "".
func (l Layout) MisplacedWarning(node string) string {
	own, base := l.DataDir(node), l.baseForNewNode(node)
	// The data are in an expected place if they lie below the directory that a new node would choose (without Warren's own subdirectory),
	// or directly in SystemDir with a volume mounted there. Even an expected place may lie on no volume.
	if strings.HasPrefix(own, strings.TrimSuffix(base, "/"+ownDir)+"/") || filepath.Dir(own) == l.System && l.mounted(l.System) {
		return l.OffVolumeWarning(own)
	}
	return fmt.Sprintf("The node's data are in %s, and may be lost with the container. They belong below %s.", own, base)
}

// OffVolumeWarning returns a warning, in whole sentences, if a data directory lies on no volume although one is mounted where an image of RabbitMQ
// keeps its data. Otherwise it returns "".
func (l Layout) OffVolumeWarning(dir string) string {
	volumes, resolved := l.volumes(), resolve(dir)
	onVolume := slices.ContainsFunc(l.Mounts, func(point string) bool { return point != "/" && point != "" && within(resolved, resolve(point)) })
	if onVolume || len(volumes) == 0 {
		return ""
	}
	return fmt.Sprintf("The node's data are in %s, which lies on no volume, so they are lost with the container. A volume is mounted at %s. "+
		"To use it, move the data there, and remove --data, RABBITMQ_MNESIA_BASE and RABBITMQ_MNESIA_DIR.", dir, volumes[len(volumes)-1])
}

// Notes returns messages, in whole sentences, about data and volumes that the node does not use.
func (l Layout) Notes(node string) (notes []string) {
	own := l.DataDir(node)
	var others []string
	for _, s := range l.usedDataDirs(node) {
		if s.dir != own {
			others = append(others, s.dir)
		}
	}
	if len(others) > 0 {
		notes = append(notes, fmt.Sprintf("The volume has data that %s does not use, in %s. To run such a node, "+
			"set RABBITMQ_NODENAME to the name of its directory.", node, shortList(others)))
	}
	if l.mounted(l.System) && !strings.HasPrefix(own, l.System+"/") {
		notes = append(notes, fmt.Sprintf("The node does not use the volume at %s: its data are in %s. Mount the volume at %s, "+
			"or name a data directory on it with --data.", l.System, own, l.Home))
	}
	if found := l.rabbitMQDataDirs(); len(found) > 0 {
		notes = append(notes, RabbitMQNote(found...))
	}
	return notes
}

// shortList lists the first few directories for a message, and counts the rest.
func shortList(dirs []string) string {
	const most = 5
	if len(dirs) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(dirs[:most], ", "), len(dirs)-most)
	}
	return strings.Join(dirs, ", ")
}
