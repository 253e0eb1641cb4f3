package locate

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"
)

// TakenError means that this user already runs a node of that name on this machine.
type TakenError struct{ Running Entry }

// Error implements error.
func (e *TakenError) Error() string {
	return fmt.Sprintf("node %s is already running: process %d, data directory %s", e.Running.Node, e.Running.Process.PID, e.Running.DataDir)
}

// maxEntry is the largest registry file that is read, in bytes.
const maxEntry = 64 << 10

// ErrNotRegistered means that no running node of that name has an entry. The caller falls back to DefaultAddress.
var ErrNotRegistered = errors.New("no running node of that name is registered on this machine")

// Entry is the file by which a running node tells the tools of the same user on the same machine how to reach it.
type Entry struct {
	Node       string  `json:"node"`
	Address    string  `json:"address"` // inter-node, host:port, where a tool on this machine can dial it
	DataDir    string  `json:"data_dir"`
	CookieFile string  `json:"cookie_file"`
	Process    Process `json:"process"`
	TLS        *TLS    `json:"tls,omitempty"` // nil: the node's inter-node listener is without TLS
	// ServerName is the host that the node's certificate names, if that is not the host of Address.
	ServerName string `json:"server_name,omitempty"`
	// Temporary marks a node of "warren server --temporary", to which the host's configuration files do not belong.
	Temporary bool `json:"temporary,omitempty"`
}

// TLS names the PEM files, by absolute paths, that a tool needs for the node's inter-node listener.
type TLS struct {
	CACertFile string `json:"cacertfile"`
	CertFile   string `json:"certfile"`
	KeyFile    string `json:"keyfile"`
}

// ServiceDir is the runtime directory that packaging/warren.service has systemd make.
const ServiceDir = "/run/warren"

// Registry is the directory of entries, one file per node. Whoever can write there decides which process a tool takes for a node, so
// a directory is used only if it belongs to the user who asks. Root also finds the nodes of the packaged service. The methods may
// be called from all goroutines and processes.
type Registry struct {
	dir     string
	uid     int
	service string // the packaged service's directory, which root reads too; "" for other users
}

// UserRegistry returns the registry of the calling user. Its directory is the first that applies of: $XDG_RUNTIME_DIR/warren; the packaged
// service's directory, for the service's user; /run/user/UID/warren; and warren-UID in the directory for temporary files. getenv is
// os.Getenv, or a test's.
func UserRegistry(getenv func(string) string) Registry {
	r := NewRegistry("")
	if r.uid == 0 {
		r.service = filepath.Join(ServiceDir, "warren")
	}
	uid := strconv.Itoa(r.uid)
	switch base := getenv("XDG_RUNTIME_DIR"); {
	case base != "" && isDir(base):
		r.dir = filepath.Join(base, "warren")
	case r.uid != 0 && owns(r.uid, ServiceDir):
		r.dir = filepath.Join(ServiceDir, "warren")
	case isDir(filepath.Join("/run/user", uid)):
		r.dir = filepath.Join("/run/user", uid, "warren")
	default:
		r.dir = LoggedOutRegistry().dir
	}
	return r
}

// LoggedOutRegistry returns the registry that the calling user's nodes use while the user has no runtime directory.
func LoggedOutRegistry() Registry {
	return NewRegistry(filepath.Join(os.TempDir(), "warren-"+strconv.Itoa(os.Getuid())))
}

// NewRegistry is a registry of the calling user in a directory of the caller's choice.
func NewRegistry(dir string) Registry { return Registry{dir: dir, uid: os.Getuid()} }

// Dir is the registry's directory.
func (r Registry) Dir() string { return r.dir }

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// owns says whether a directory is there and belongs to a user.
func owns(uid int, dir string) bool {
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && ownerOf(info) == uid
}

func (r Registry) file(node string) string { return fileIn(r.dir, node) }

func fileIn(dir, node string) string { return filepath.Join(dir, url.PathEscape(node)+".json") }

// Register writes e, and replaces an entry of the same node whose process is gone. unregister removes the entry again, unless another
// process has replaced it meanwhile. Register fails with a *TakenError if the node is running, and also if other users have access to the
// directory.
func (r Registry) Register(e Entry) (unregister func() error, err error) {
	if err := r.prepare(); err != nil {
		return nil, err
	}
	if old, err := r.read(e.Node); err == nil && old.Process != e.Process && old.Process.Alive() {
		return nil, &TakenError{Running: old}
	}
	content, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("register node %s: %w", e.Node, err)
	}
	if err := renameio.WriteFile(r.file(e.Node), append(content, '\n'), 0o600, renameio.WithTempDir(r.dir)); err != nil {
		return nil, fmt.Errorf("register node %s: %w", e.Node, err)
	}
	return func() error {
		if now, err := r.read(e.Node); err != nil || now.Process != e.Process {
			return nil
		}
		if err := os.Remove(r.file(e.Node)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("unregister node %s: %w", e.Node, err)
		}
		return nil
	}, nil
}

// prepare makes the directory.
func (r Registry) prepare() error {
	if err := os.MkdirAll(r.dir, 0o700); err != nil {
		return fmt.Errorf("make the registry of nodes: %w", err)
	}
	_, err := r.checkDir(r.dir)
	return err
}

// checkDir returns the owner of a registry's directory. It refuses one that another user owns or can write to.
func (r Registry) checkDir(dir string) (owner int, err error) {
	info, err := os.Lstat(dir)
	if err != nil {
		return 0, fmt.Errorf("open the registry of nodes: %w", err)
	}
	owner = ownerOf(info)
	switch {
	case !info.IsDir():
		return 0, fmt.Errorf("open the registry of nodes: %s is not a directory", dir)
	case info.Mode().Perm()&0o077 != 0:
		return 0, fmt.Errorf("open the registry of nodes: %s has mode %#o; it must be 0700, so that other users cannot write to it",
			dir, info.Mode().Perm())
	case owner != r.uid && !(dir == r.service && onlyRootCanCreate(filepath.Dir(dir))):
		return 0, fmt.Errorf("open the registry of nodes: %s belongs to user %d, not to user %d: whoever made it could pass off a program of "+
			"theirs as a node. Remove it, or set XDG_RUNTIME_DIR to a directory of your own", dir, owner, r.uid)
	}
	return owner, nil
}

// onlyRootCanCreate says whether nobody but root can have made a directory, whoever owns it now.
func onlyRootCanCreate(dir string) bool {
	parent, err := os.Lstat(filepath.Dir(dir))
	if err != nil || !parent.IsDir() || ownerOf(parent) != 0 || parent.Mode().Perm()&0o022 != 0 {
		return false
	}
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir()
}

func ownerOf(info os.FileInfo) int {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Uid)
	}
	return -1
}

func (r Registry) read(node string) (Entry, error) { return readEntry(r.file(node)) }

func readEntry(file string) (Entry, error) {
	info, err := os.Stat(file)
	if err != nil {
		return Entry{}, fmt.Errorf("read registry: %w", err)
	}
	if info.Size() > maxEntry {
		return Entry{}, fmt.Errorf("read registry: %s has %d bytes", file, info.Size())
	}
	content, err := os.ReadFile(file)
	if err != nil {
		return Entry{}, fmt.Errorf("read registry: %w", err)
	}
	var e Entry
	if err := json.Unmarshal(content, &e); err != nil {
		return Entry{}, fmt.Errorf("read registry: %s: %w", file, err)
	}
	return e, nil
}

// Find returns the entry of a running node; one whose process has ended does not count (see Last). Errors: ErrNotRegistered, or the
// registry cannot be trusted or read.
func (r Registry) Find(node string) (Entry, error) {
	e, err := r.Last(node)
	if err == nil && !e.Process.Alive() {
		// Do not remove the stale entry, because a starting node may be replacing it right now.
		return Entry{}, ErrNotRegistered
	}
	return e, err
}

// Last returns the entry of a node, also if the node ended without removing it, as one that was killed. Errors: as Find.
func (r Registry) Last(node string) (Entry, error) {
	e, err := r.last(r.dir, node)
	if errors.Is(err, ErrNotRegistered) && r.service != "" && r.service != r.dir {
		return r.last(r.service, node)
	}
	return e, err
}

// last reads a node's entry from one directory, after checking that the directory can be trusted.
func (r Registry) last(dir, node string) (Entry, error) {
	if !isDir(dir) {
		return Entry{}, ErrNotRegistered
	}
	owner, err := r.checkDir(dir)
	if err != nil {
		return Entry{}, err
	}
	e, err := readEntry(fileIn(dir, node))
	switch {
	case errors.Is(err, os.ErrNotExist), err == nil && e.Node != node:
		return Entry{}, ErrNotRegistered
	case err != nil:
		return Entry{}, err
	}
	return e, r.checkCookie(e, owner)
}

// checkCookie refuses an entry that would have root read a file which the entry's author cannot read.
func (r Registry) checkCookie(e Entry, author int) error {
	if author == r.uid || e.CookieFile == "" {
		return nil
	}
	if info, err := os.Stat(e.CookieFile); err == nil && ownerOf(info) != author {
		return fmt.Errorf("the registry names %s as the cookie of node %s, but that file belongs to user %d and the registry to user %d; "+
			"name the cookie with --cookie-file", e.CookieFile, e.Node, ownerOf(info), author)
	}
	return nil
}

// List returns the entries of all running nodes, sorted by name. It is meant for messages to the user, and leaves out entries that cannot
// be read.
func (r Registry) List() []Entry {
	all := r.list(r.dir)
	if r.service != "" && r.service != r.dir {
		all = append(all, r.list(r.service)...)
	}
	slices.SortFunc(all, func(a, b Entry) int { return strings.Compare(a.Node, b.Node) })
	return all
}

// list returns the entries of the running nodes in one directory, or none if it cannot be trusted.
func (r Registry) list(dir string) (all []Entry) {
	owner, err := r.checkDir(dir)
	if err != nil {
		return nil
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".json") {
			continue
		}
		if e, err := readEntry(filepath.Join(dir, f.Name())); err == nil && e.Process.Alive() && r.checkCookie(e, owner) == nil {
			all = append(all, e)
		}
	}
	return all
}
