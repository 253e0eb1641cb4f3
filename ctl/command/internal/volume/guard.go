package volume

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/dataplane/base/files/vfs"
)

// A missing volume and a new disk look the same to a node, because its data directory is empty in both cases. So a node whose data are on a
// volume records that fact in a small file outside the volume, called a note (recovery.md, A missing volume).

const (
	// NotesDir holds the notes that cannot be stored beside their mount point. The systemd unit of the packages and the container image
	// provide it.
	NotesDir = "/var/lib/warren-volumes"
	// notePrefix begins the name of every note.
	notePrefix = ".warren-volume-"
	// noteFormat is the version of a note. Later versions may only add fields.
	noteFormat = 1
	// tokenName is the file in the data directory that holds the same random token as the note.
	tokenName = "volume"
)

// note says that a directory was on a volume when its node last started.
type note struct {
	Format     int    `json:"format"`
	Dir        string `json:"directory"`
	MountPoint string `json:"mount_point"`
	// Root is the directory of the volume's file system that was mounted.
	Root string `json:"root,omitempty"`
	// Token is a random value that is also stored in Dir. It distinguishes the node's data, wherever they were moved, from older data that
	// the mounted volume used to hide.
	Token string `json:"token"`
}

// Guard keeps a node from starting without a volume that had its data.
type Guard struct {
	DataDir string // absolute
	Mounts  Mounts
	// NoteDirs are the places for a note that cannot lie beside its mount point, the best first.
	NoteDirs []string
	// InContainer restricts notes to NoteDirs. They then disappear with the container, whose successor may be given any volume.
	InContainer bool
}

// NewGuard makes the guard of a data directory on this machine.
func NewGuard(dataDir string, getenv func(string) string) Guard {
	g := Guard{DataDir: dataDir, Mounts: ReadMounts(), NoteDirs: []string{NotesDir}, InContainer: getenv(HomeVariable) != ""}
	if home := getenv("HOME"); filepath.IsAbs(home) && !g.InContainer {
		g.NoteDirs = append(g.NoteDirs, filepath.Join(home, ".local", "state", "warren"))
	}
	return g
}

// MissingError refuses a start without a volume.
type MissingError struct {
	MountPoint, Dir, Note string
	// OnHost means that the container has its mount, but the host has not mounted the volume behind it, so the container sees the bare
	// directory below.
	OnHost bool
}

// Error implements error.
func (e *MissingError) Error() string {
	cause := "no volume is mounted at " + e.MountPoint
	if e.OnHost {
		cause = "the host has not mounted the volume that this container had at " + e.MountPoint
	}
	return fmt.Sprintf("%s, which held %s when the node last ran. The node does not start without those data, because it could form a "+
		"new cluster that has none of the messages. Mount the volume, or a new one if it is lost, and start the node again. "+
		"To run without a volume from now on, delete %s", cause, e.Dir, e.Note)
}

// dependency pairs a directory of the node with a possible mount point on which it depends: the directory itself, a parent, or the target
// of a symbolic link on its path.
type dependency struct{ dir, point string }

// dependencies lists where the node's data may have volumes. The metadata and the messages may each have one of their own.
func (g Guard) dependencies() (all []dependency) {
	for _, dir := range []string{g.DataDir, filepath.Join(g.DataDir, "raft"), filepath.Join(g.DataDir, "queues")} {
		for _, point := range possibleMountPoints(dir) {
			if !slices.ContainsFunc(all, func(d dependency) bool { return d.point == point }) {
				all = append(all, dependency{dir, point})
			}
		}
	}
	return all
}

// noteFiles returns the paths that the note of a dependency may have, the best first. None lies on the volume itself.
func (g Guard) noteFiles(d dependency) (files []string) {
	places := g.NoteDirs
	if parent := filepath.Dir(d.point); parent != "/" && !g.InContainer {
		places = append([]string{parent}, places...)
	}
	sum := sha256.Sum256([]byte(d.dir + "\x00" + d.point))
	for _, place := range places {
		if !within(resolve(place), d.point) {
			files = append(files, filepath.Join(place, fmt.Sprintf("%s%x", notePrefix, sum[:6])))
		}
	}
	return files
}

// readNote reports whether a note exists. A note that cannot be read still counts, and is returned empty.
func readNote(file string) (n note, exists bool) {
	if _, err := os.Lstat(file); err != nil {
		return n, false
	}
	if text, err := os.ReadFile(file); err != nil || json.Unmarshal(text, &n) != nil {
		return note{}, true
	}
	return n, true
}

// describes reports whether a directory has the data that the note was written for.
func (n note) describes(dir string) bool {
	token, err := os.ReadFile(filepath.Join(dir, tokenName))
	return err == nil && n.Token != "" && string(token) == n.Token
}

// Check returns a *MissingError if the node's data were on a volume that is not mounted. A new empty volume passes, and so do data that
// were moved off their volume. Check writes nothing.
func (g Guard) Check() error {
	for _, d := range g.dependencies() {
		root, mounted := g.Mounts.Volume(d.point)
		for _, file := range g.noteFiles(d) {
			n, exists := readNote(file)
			if !exists || n.describes(d.dir) {
				continue
			}
			// A container keeps its mount even if the host has not mounted the volume behind it, but the mount's root then gets a prefix.
			// For example, with the volume at /mnt/disk, the host's /mnt/disk/data has the root /data. Without the volume, the root is
			// /mnt/disk/data.
			onHost := g.InContainer && n.Root != "" && root != n.Root && strings.HasSuffix(root, strings.TrimSuffix(n.Root, "/"))
			if !mounted || onHost {
				return &MissingError{MountPoint: d.point, Dir: d.dir, Note: file, OnHost: mounted}
			}
		}
	}
	return nil
}

// Record brings the notes up to date after Check has passed. replaced lists the mount points whose volume no longer holds the node's data.
// After an error the node can run, but its next start may not notice that a volume is missing.
func (g Guard) Record() (replaced []string, err error) {
	tokens := map[string]string{} // by directory
	var onVolumes []dependency
	for _, d := range g.dependencies() {
		_, mounted := g.Mounts.Volume(d.point)
		if mounted {
			onVolumes = append(onVolumes, d)
		}
		for _, file := range g.noteFiles(d) {
			switch n, exists := readNote(file); {
			case !exists:
			case !mounted:
				err = errors.Join(err, os.Remove(file))
			case n.describes(d.dir):
				tokens[d.dir] = n.Token
			default:
				replaced = append(replaced, d.point)
			}
		}
	}
	for _, d := range onVolumes {
		if fault := g.ensureNote(d, tokens); fault != nil {
			err = errors.Join(err, fmt.Errorf("note the volume at %s: %w", d.point, fault))
		}
	}
	return replaced, err
}

// ensureNote makes sure that a directory on a volume has a note. It writes nothing if the note is current, since the disk may be full. tokens
// maps each directory to its known token.
func (g Guard) ensureNote(d dependency, tokens map[string]string) error {
	files := g.noteFiles(d)
	if i := slices.IndexFunc(files, func(file string) bool { _, exists := readNote(file); return exists }); i >= 0 {
		if n, _ := readNote(files[i]); n.describes(d.dir) {
			return nil
		}
		files = files[i : i+1]
	}
	if len(files) == 0 { // all places lie on this volume, which is thus a part of the system itself
		return nil
	}
	if tokens[d.dir] == "" {
		token := rand.Text()
		if err := writeFile(filepath.Join(d.dir, tokenName), []byte(token)); err != nil {
			return err
		}
		tokens[d.dir] = token
	}
	root, _ := g.Mounts.Volume(d.point)
	text, err := json.Marshal(note{Format: noteFormat, Dir: d.dir, MountPoint: d.point, Root: root, Token: tokens[d.dir]})
	if err != nil {
		return err
	}
	for _, file := range files {
		fault := writeFile(file, append(text, '\n'))
		if fault == nil {
			removeObsoleteNotes(filepath.Dir(file), d.point)
			return nil
		}
		err = errors.Join(err, fault)
	}
	return err
}

func writeFile(name string, content []byte) error {
	if err := (vfs.OS{}).MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS{}, name, content)
}

// removeObsoleteNotes deletes the notes of directories that were removed from a mounted volume, as those of temporary nodes are.
func removeObsoleteNotes(place, point string) {
	entries, _ := os.ReadDir(place)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), notePrefix) {
			continue
		}
		file := filepath.Join(place, e.Name())
		if n, _ := readNote(file); n.MountPoint == point {
			if _, err := os.Lstat(n.Dir); errors.Is(err, os.ErrNotExist) {
				_ = os.Remove(file) // a note that stays does no harm
			}
		}
	}
}
