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

// ClosedError is a directory that the node's user may not use.
type ClosedError struct{ Dir string }

// Error implements error.
func (e *ClosedError) Error() string {
	return fmt.Sprintf("user %d may not use the directory %s", os.Getuid(), e.Dir)
}

// Check refuses a start that cannot store its data (*ClosedError), and one that would pass for the RabbitMQ whose
// volume it has.
func (l Layout) Check(node string, ignoreRabbitMQ bool) error {
	own := l.DataDir(node)
	// A new container of RabbitMQ would start empty beside the data of a made-up host name, too. Notes tells of them.
	found := slices.DeleteFunc(l.ofRabbitMQ(), func(dir string) bool {
		_, host, _ := strings.Cut(filepath.Base(dir), "@")
		return dir != l.rabbitDir(node) && madeUpHost.MatchString(host)
	})
	if len(found) > 0 && !isWarren(own) && !ignoreRabbitMQ {
		return fmt.Errorf("%s\nThe node does not start, because it would have none of those users, queues and messages. "+
			"To start empty and leave RabbitMQ's files as they are, set %s=true", RabbitMQNote(found...), IgnoreVariable)
	}
	existing := own
	for !hasAny(existing, ".") && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
	}
	if closed(existing, unix.W_OK) {
		return &ClosedError{existing}
	}
	if isWarren(own) {
		return nil
	}
	// What the node cannot look into may hold its data.
	places := []string{filepath.Join(l.Home, ownDir), l.newBase(node)}
	if !ignoreRabbitMQ {
		places = append(places, l.mnesia(), l.BitnamiDir())
	}
	named := slices.DeleteFunc(children(places...), func(dir string) bool { return !strings.Contains(filepath.Base(dir), "@") })
	for _, dir := range append(places, named...) {
		if closed(dir, unix.R_OK) {
			return &ClosedError{dir}
		}
	}
	return nil
}

func closed(dir string, right uint32) bool {
	return errors.Is(unix.Access(dir, right|unix.X_OK), fs.ErrPermission)
}

func (l Layout) ofRabbitMQ() []string {
	return slices.DeleteFunc(l.rabbitDirs(), func(dir string) bool { return !IsRabbitMQ(dir) })
}

// RabbitMQNote tells of directories with RabbitMQ's data.
func RabbitMQNote(dirs ...string) string {
	return "RabbitMQ has left data in " + some(dirs) + ", which Warren cannot read. To bring them over, run RabbitMQ on them " +
		"and Warren on another volume, and use 'warren adopt' (docs/migrating/adopt.md)."
}

// Misplaced tells, in whole sentences, that the node's data are not on the volume; "" if they are.
func (l Layout) Misplaced(node string) string {
	own, base := l.DataDir(node), l.newBase(node)
	if strings.HasPrefix(own, strings.TrimSuffix(base, "/"+ownDir)+"/") || filepath.Dir(own) == l.System && l.mounted(l.System) {
		return l.OffVolume(own)
	}
	return fmt.Sprintf("The node's data are in %s, and may be lost with the container. They belong below %s.", own, base)
}

// OffVolume tells, in whole sentences, that a data directory lies on no volume although one is mounted where an image of RabbitMQ keeps
// its data. Otherwise it returns "".
func (l Layout) OffVolume(dir string) string {
	volumes, resolved := l.volumes(), resolve(dir)
	onVolume := slices.ContainsFunc(l.Mounts, func(point string) bool { return point != "/" && point != "" && within(resolved, resolve(point)) })
	if onVolume || len(volumes) == 0 {
		return ""
	}
	return fmt.Sprintf("The node's data are in %s, which lies on no volume, so they are lost with the container. A volume is mounted at %s. "+
		"To use it, move the data there, and remove --data, RABBITMQ_MNESIA_BASE and RABBITMQ_MNESIA_DIR.", dir, volumes[len(volumes)-1])
}

// Notes tell, in whole sentences, of data that the node does not use.
func (l Layout) Notes(node string) (notes []string) {
	own := l.DataDir(node)
	var others []string
	for _, s := range l.nodes(node) {
		if s.dir != own {
			others = append(others, s.dir)
		}
	}
	if len(others) > 0 {
		notes = append(notes, fmt.Sprintf("The volume has data that %s does not use, in %s. To run such a node, "+
			"set RABBITMQ_NODENAME to the name of its directory.", node, some(others)))
	}
	if l.mounted(l.System) && !strings.HasPrefix(own, l.System+"/") {
		notes = append(notes, fmt.Sprintf("The node does not use the volume at %s: its data are in %s. Mount the volume at %s, "+
			"or name a data directory on it with --data.", l.System, own, l.Home))
	}
	if found := l.ofRabbitMQ(); len(found) > 0 {
		notes = append(notes, RabbitMQNote(found...))
	}
	return notes
}

func some(dirs []string) string {
	const most = 5
	if len(dirs) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(dirs[:most], ", "), len(dirs)-most)
	}
	return strings.Join(dirs, ", ")
}
