package volume

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/must"
)

// machine is a directory tree in which a volume is mounted by renaming it over its mount point.
type machine struct {
	t     *testing.T
	top   string
	roots map[string]string // of the volumes, by mount point
	Guard
}

func newMachine(t *testing.T, dataDir string) *machine {
	m := &machine{t: t, top: resolve(t.TempDir()), roots: map[string]string{}}
	m.Guard = Guard{DataDir: m.path(dataDir), Mounts: m, NoteDirs: []string{m.path("notes")}}
	return m
}

func (m *machine) Volume(dir string) (string, bool) {
	root, mounted := m.roots[dir]
	return root, mounted
}

func (m *machine) path(name string) string { return filepath.Join(m.top, name) }

// mount covers a directory with a volume, which is empty if its name is new.
func (m *machine) mount(volume, point string) {
	m.t.Helper()
	must.Succeed(m.t, os.MkdirAll(m.path(volume), 0o700), os.MkdirAll(m.path(point), 0o700),
		os.Rename(m.path(point), m.path("covered")), os.Rename(m.path(volume), m.path(point)))
	m.roots[m.path(point)] = "/"
}

func (m *machine) unmount(volume, point string) {
	m.t.Helper()
	must.Succeed(m.t, os.Rename(m.path(point), m.path(volume)), os.Rename(m.path("covered"), m.path(point)))
	delete(m.roots, m.path(point))
}

// start does what a node does, and returns the mount points whose volumes were replaced.
func (m *machine) start() []string {
	m.t.Helper()
	must.Succeed(m.t, m.Check())
	replaced, err := m.Record()
	must.Succeed(m.t, err, os.MkdirAll(m.DataDir, 0o700))
	return replaced
}

func (m *machine) refusal(point string) *MissingError {
	m.t.Helper()
	missing, refused := errors.AsType[*MissingError](m.Check())
	if !refused || missing.MountPoint != m.path(point) {
		m.t.Fatalf("without the volume at %s, the check returns %v", point, m.Check())
	}
	return missing
}

func TestNodeStartsOnlyWithItsVolume(t *testing.T) {
	for _, point := range []string{"lib/warren/data", "lib/warren", "lib", "lib/warren/data/queues", "lib/warren/data/raft"} {
		m := newMachine(t, "lib/warren/data")
		m.start() // a package starts the node before its volume exists, so the mount point covers older data
		m.mount("disk", point)
		m.start()
		m.unmount("disk", point)
		missing := m.refusal(point)
		if text := missing.Error(); !strings.Contains(text, "Mount the volume") || !strings.Contains(text, "delete "+missing.Note) {
			t.Errorf("the error lacks a remedy: %s", text)
		}
		m.mount("disk", point)
		if replaced := m.start(); len(replaced) > 0 {
			t.Errorf("%s counts as replaced", replaced)
		}
	}
}

func TestVolumeBehindALink(t *testing.T) {
	for _, target := range []string{"mnt/disk", "mnt/disk/warren"} {
		m := newMachine(t, "data")
		m.mount("disk", "mnt/disk")
		must.Succeed(m.t, os.MkdirAll(m.path(target), 0o700), os.Symlink(target, m.DataDir))
		m.start()
		m.unmount("disk", "mnt/disk")
		m.refusal("mnt/disk")
	}
}

func TestNewEmptyVolumeIsAcceptedAndGuarded(t *testing.T) {
	m := newMachine(t, "data")
	m.mount("broken", "data")
	m.start()
	m.unmount("broken", "data")
	m.mount("new", "data")
	if first, second := m.start(), m.start(); !slices.Equal(first, []string{m.DataDir}) || len(second) > 0 {
		t.Errorf("the starts report %q and %q as replaced", first, second)
	}
	m.unmount("new", "data")
	m.refusal("data")
}

func TestVolumeCanBeGivenUp(t *testing.T) {
	for name, giveUp := range map[string]func(m *machine){
		"the note is deleted": func(m *machine) { must.Succeed(m.t, os.Remove(m.refusal("data").Note)) },
		"the data are copied": func(m *machine) { must.Succeed(m.t, os.CopyFS(m.DataDir, os.DirFS(m.path("disk")))) },
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, "data")
			m.mount("disk", "data")
			m.start()
			m.unmount("disk", "data")
			giveUp(m)
			m.start()
			must.Succeed(m.t, os.RemoveAll(m.DataDir))
			m.start()
		})
	}
}

func TestNoteGoesToTheNextPlaceIfItCannotBeWritten(t *testing.T) {
	m := newMachine(t, "data")
	m.mount("disk", "data")
	files := m.noteFiles(dependency{m.DataDir, m.DataDir})
	block := func(file string) { must.Succeed(m.t, os.MkdirAll(filepath.Join(file+vfs.NextSuffix, "full"), 0o700)) } // permissions would not stop root
	block(files[0])
	m.start()
	m.unmount("disk", "data")
	if note := m.refusal("data").Note; note != files[1] {
		t.Errorf("the note is %s, want %s", note, files[1])
	}
	m.mount("disk", "data")
	must.Succeed(m.t, os.Remove(files[1]))
	block(files[1])
	if _, err := m.Record(); err == nil {
		t.Error("no note could be written, and there is no error")
	}
}

func TestDamagedNoteStillGuards(t *testing.T) {
	m := newMachine(t, "data")
	m.mount("disk", "data")
	m.start()
	m.unmount("disk", "data")
	must.Succeed(m.t, os.WriteFile(m.refusal("data").Note, nil, 0o600))
	m.refusal("data")
}

func TestNotesOfRemovedNodesDoNotPileUp(t *testing.T) {
	m := newMachine(t, "")
	m.mount("disk", "tmp")
	for _, dir := range []string{"tmp/a", "tmp/b", "tmp/c"} {
		m.DataDir = m.path(dir)
		m.start()
		must.Succeed(m.t, os.RemoveAll(m.path("tmp/a")))
	}
	if notes, _ := filepath.Glob(m.path(notePrefix + "*")); len(notes) != 2 {
		t.Errorf("the notes are %q, want those of b and c", notes)
	}
}

func TestContainerNoticesThatItsHostLacksTheVolume(t *testing.T) {
	m := newMachine(t, "home/warren/node")
	m.InContainer = true
	mount := func(volume, root string) {
		m.mount(volume, "home")
		m.roots[m.path("home")] = root
	}
	mount("disk", "/warren")
	m.start()
	m.unmount("disk", "home")
	mount("below", "/mnt/disk/warren")
	if !m.refusal("home").OnHost {
		t.Error("the error does not name the host")
	}
	m.unmount("below", "home")
	mount("new", "/warren")
	m.start()
}

func TestVolumesInMountinfo(t *testing.T) {
	table := parseMounts(`1 0 8:1 /@ / rw - btrfs /dev/sda1 rw
2 1 8:17 / /no/my\040disk rw - ext4 /dev/sdb1 rw
3 1 8:1 /@/no/sandboxed /no/sandboxed rw - btrfs /dev/sda1 rw
4 3 8:33 / /no/sandboxed/data rw - ext4 /dev/sdc1 rw
5 4 8:33 / /no/sandboxed/data rw - ext4 /dev/sdc1 rw
6 1 8:1 /@/srv/other /no/bound rw - btrfs /dev/sda1 rw
7 2 8:17 /sub /no/my\040disk/sub rw - ext4 /dev/sdb1 rw
`)
	for dir, want := range map[string]bool{
		"/no/my disk": true, "/no/sandboxed/data": true, "/no/bound": true,
		"/no": false, "/no/sandboxed": false, "/no/my disk/sub": false, "/no/my disk/dir": false,
	} {
		if _, mounted := table.Volume(dir); mounted != want {
			t.Errorf("%s is a volume: %t, want %t", dir, mounted, want)
		}
	}
}
