// Package volume finds a node's data on a container's volume, and keeps any node from starting while its volume is missing.
//
// A container's volume may be in any of the places that RabbitMQ's or Bitnami's image uses. New data go where the volume is, and a node
// never silently starts empty beside data that look like its own. A [Layout] only reads, so that a node and its tools find the same
// directories. A [Guard] records outside each volume that the node's data are on that volume.
//
// A node's data directory is named after the node, such as rabbit@host. "The image" is Warren's container image. Layout.Home is the
// directory that the image declares as its volume, and "mnesia" is the subdirectory in which RabbitMQ's image keeps its nodes' directories.
// Warren keeps its own in a subdirectory "warren" (ownDir).
package volume

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren/dataplane/broker/host/datadir"
)

// HomeVariable is set by the image, and names the directory that it declares as its volume.
const HomeVariable = "WARREN_VOLUME"

// ownDir is the subdirectory for Warren's node directories. It keeps them apart from RabbitMQ's, which have the same names.
const ownDir = "warren"

// SystemDir is where a node outside the image keeps its data.
const SystemDir = "/var/lib/warren"

// Layout is what a container's environment and mounts say about the place for data.
type Layout struct {
	Home   string   // value of HomeVariable
	Base   string   // RABBITMQ_MNESIA_BASE, or empty
	Dir    string   // RABBITMQ_MNESIA_DIR, or empty
	System string   // SystemDir
	Mounts []string // mount points
	Root   string   // prefix of the paths of Bitnami's image; empty: "/"
}

// DetectLayout returns the layout of this container. ok is false outside the image.
func DetectLayout(getenv func(string) string) (l Layout, ok bool) {
	l = Layout{Home: getenv(HomeVariable), Base: getenv("RABBITMQ_MNESIA_BASE"), Dir: getenv("RABBITMQ_MNESIA_DIR"), System: SystemDir}
	if l.Home == "" {
		return l, false
	}
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil { // assume this mount: the directory is on the volume whether Home or mnesia is mounted
		l.Mounts = []string{l.mnesia()}
	}
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			l.Mounts = append(l.Mounts, fields[1])
		}
	}
	return l, true
}

// mnesia returns the directory in which RabbitMQ's image keeps its nodes' directories by default.
func (l Layout) mnesia() string { return filepath.Join(l.Home, "mnesia") }

// rabbitDir is where RabbitMQ would keep the data of a node.
func (l Layout) rabbitDir(node string) string {
	return filepath.Clean(cmp.Or(l.Dir, filepath.Join(cmp.Or(l.Base, l.BitnamiDir(), l.mnesia()), node)))
}

// PIDFile returns the file in which scripts for RabbitMQ's image expect a node's process id. It returns "" if RABBITMQ_MNESIA_DIR puts the
// file in an unwritable directory beside the volume, where RabbitMQ could not write it either.
func (l Layout) PIDFile(node string) string {
	file := l.rabbitDir(node) + ".pid"
	if l.Dir != "" && accessDenied(filepath.Dir(file), unix.W_OK) {
		return ""
	}
	return file
}

// CookieFile is where RabbitMQ's image takes its cookie from.
func (l Layout) CookieFile() string { return filepath.Join(l.Home, ".erlang.cookie") }

// mounted reports whether dir is a mount point or a symbolic link, which can lead to a volume elsewhere.
func (l Layout) mounted(dir string) bool {
	_, err := os.Readlink(dir)
	return err == nil || slices.Contains(l.Mounts, dir)
}

// baseForNewNode returns the directory in which a new node creates its data directory, chosen so that the data lie on the mounted volume.
// In order of preference, that is Warren's usual directory if it is mounted and Base is not set, Base if RabbitMQ has no data of the node
// there, a subdirectory of RabbitMQ's node directory if that is configured or mounted, and a directory beside RabbitMQ's.
func (l Layout) baseForNewNode(node string) string {
	usual, theirs := filepath.Join(l.Home, ownDir), l.rabbitDir(node)
	switch {
	case l.Base == "" && (l.mounted(usual) || l.mounted(filepath.Join(usual, node))):
		return usual
	case l.Base != "" && l.Dir == "" && !IsRabbitMQ(theirs):
		return filepath.Clean(l.Base)
	case l.Dir != "" || l.mounted(theirs):
		return filepath.Join(theirs, ownDir)
	case l.Base != "" || l.mounted(l.mnesia()) || l.BitnamiDir() != "":
		return filepath.Join(filepath.Dir(theirs), ownDir)
	}
	return usual
}

// usedDataDir is a data directory that a node has used.
type usedDataDir struct {
	datadir.Identity
	dir string
}

// usedDataDirs lists the existing data directories in every place that any release would have chosen with any mounts, the preferred place first.
func (l Layout) usedDataDirs(node string) (all []usedDataDir) {
	bases := []string{l.baseForNewNode(node), l.Base}
	for _, dir := range slices.Concat([]string{l.Home, l.mnesia(), l.Base}, l.bitnamiDirs(), l.rabbitDirs()) {
		if dir != "" {
			bases = append(bases, filepath.Join(dir, ownDir))
		}
	}
	for _, dir := range children(append(bases, l.mnesia(), l.Home, l.System)...) {
		if strings.Contains(filepath.Base(dir), "@") && hasWarrenData(dir) {
			id, _ := datadir.ReadIdentity(dir) // the node's start reports an unreadable identity
			id.Node = filepath.Base(dir)
			all = append(all, usedDataDir{id, dir})
		}
	}
	return all
}

// rabbitDirs are the directories that may be those of RabbitMQ's nodes.
func (l Layout) rabbitDirs() []string {
	all := children(append([]string{l.Base, l.mnesia(), l.Home, filepath.Join(l.mnesia(), "mnesia")}, l.bitnamiDirs()...)...)
	if dir := filepath.Clean(l.Dir); l.Dir != "" && !slices.Contains(all, dir) {
		all = append(all, dir)
	}
	return all
}

// children returns the paths of all entries of the directories that are not regular files, without duplicates.
func children(dirs ...string) (all []string) {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // most do not exist, and Check refuses unreadable ones
		for _, e := range entries {
			if path := filepath.Join(dir, e.Name()); !e.Type().IsRegular() && !slices.Contains(all, path) {
				all = append(all, path)
			}
		}
	}
	return all
}

func hasAny(dir string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	})
}

func hasWarrenData(dir string) bool { return hasAny(dir, "node") }

// IsRabbitMQ says whether a directory has the data of a node of RabbitMQ, with Mnesia or with Khepri.
func IsRabbitMQ(dir string) bool {
	return hasAny(dir, "schema.DAT", "msg_stores", "coordination", "cluster_nodes.config", "node-type.txt")
}

// generatedHost matches the host names that Docker and Podman give a container, and Kubernetes the pod of a Deployment.
var generatedHost = regexp.MustCompile(`^[0-9a-f]{12}$|-[bcdfghj-np-tv-xz24-9]{8,10}-[bcdfghj-np-tv-xz24-9]{5}$`)

// Name returns the node name to run under, given the name that follows from the host name. A generated host name never recurs, so a new
// container without data of its own takes the name of the node that last ran under a generated one.
func (l Layout) Name(node string) string {
	prefix, _, _ := strings.Cut(node, "@")
	last := datadir.Identity{Node: node}
	for _, s := range l.usedDataDirs(node) {
		if s.Node == node {
			return node
		}
		if host, ok := strings.CutPrefix(s.Node, prefix+"@"); ok && generatedHost.MatchString(host) && s.Incarnation >= last.Incarnation {
			last = s.Identity
		}
	}
	return last.Node
}

// DataDir is the directory that has the node's data, or is going to have them.
func (l Layout) DataDir(node string) string {
	for _, s := range l.usedDataDirs(node) {
		if s.Node == node {
			return s.dir
		}
	}
	return filepath.Join(l.baseForNewNode(node), node)
}
