package outfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"warren/metadata/base/must"
)

// otherUser is the owner of the files that the tests prepare. Only root can give a file away.
func otherUser() int {
	if os.Geteuid() == 0 {
		return 65534
	}
	return os.Geteuid()
}

func expect(t *testing.T, path, content string, mode os.FileMode, owner int) {
	t.Helper()
	text, err := os.ReadFile(path)
	must.Succeed(t, err)
	about, err := os.Stat(path)
	must.Succeed(t, err)
	if string(text) != content || about.Mode() != mode || int(status(about).Uid) != owner {
		t.Errorf("%s has %q, mode %v and owner %d; want %q, %v and %d", path, text, about.Mode(), status(about).Uid, content, mode, owner)
	}
}

func TestExistingFileKeepsItsOwnerModeAndNames(t *testing.T) {
	for _, link := range []func(from, to string) error{os.Symlink, os.Link} {
		file, other := filepath.Join(t.TempDir(), "file"), filepath.Join(t.TempDir(), "other")
		must.Succeed(t, errors.Join(os.WriteFile(file, []byte("old text"), 0o600), os.Chmod(file, 0o664), os.Chown(file, otherUser(), -1), link(file, other)))
		for _, content := range []string{"a much longer text", "short", ""} {
			must.Succeed(t, Write(other, []byte(content), New{Mode: 0o600}))
			expect(t, file, content, 0o664, otherUser())
		}
	}
}

func TestReplacementLeavesAReaderTheOldContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	must.Succeed(t, os.WriteFile(path, []byte("old"), 0o600))
	reader, err := os.Open(path)
	must.Succeed(t, err)
	defer reader.Close()
	must.Succeed(t, Write(path, []byte("new"), New{}))
	want := "old"
	if size, _ := unix.Listxattr(path, nil); size > 0 { // SELinux labels every file, so all are written in place
		want = "new"
	}
	if text, err := io.ReadAll(reader); string(text) != want {
		t.Errorf("the reader gets %q, %v; want %q", text, err, want)
	}
}

func TestNewFileGoesToItsReader(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	dir, cookie := t.TempDir(), filepath.Join(t.TempDir(), "cookie")
	must.Succeed(t, errors.Join(os.WriteFile(cookie, nil, 0o400), os.Chown(cookie, otherUser(), -1)))
	must.Succeed(t, Write(dir+"/list", []byte("text"), New{Mode: 0o644, OwnerFrom: []string{"absent", "/", cookie}}))
	expect(t, dir+"/list", "text", 0o644, otherUser())
	must.Succeed(t, Write(dir+"/own", []byte("text"), New{Mode: 0o600}))
	expect(t, dir+"/own", "text", 0o600, os.Geteuid())
}

func TestPipeIsWrittenAsItIs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	must.Succeed(t, syscall.Mkfifo(path, 0o600))
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	must.Succeed(t, err)
	defer reader.Close()
	must.Succeed(t, Write(path, []byte("text"), New{}))
	if text, err := io.ReadAll(reader); string(text) != "text" {
		t.Errorf("the pipe has %q, %v", text, err)
	}
}

// A limit on the size of files stands for a full disk.
func TestFailedWriteDestroysNothing(t *testing.T) {
	dir := t.TempDir()
	must.Succeed(t, os.WriteFile(dir+"/old", []byte("old"), 0o600))
	var limit syscall.Rlimit
	must.Succeed(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	must.Succeed(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1 << 20, Max: limit.Max}))
	large := []byte(strings.Repeat("x", 2<<20))
	ofOld, ofNew := Write(dir+"/old", large, New{Mode: 0o600}), Write(dir+"/new", large, New{Mode: 0o600})
	must.Succeed(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	if !errors.Is(ofOld, syscall.EFBIG) || !errors.Is(ofNew, syscall.EFBIG) {
		t.Errorf("the writes return %v and %v", ofOld, ofNew)
	}
	expect(t, dir+"/old", "old", 0o600, os.Geteuid())
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the directory has %v, %v", left, err)
	}
}

// The node's user owns a directory, and has put links there. Without root, the links are the test's own, and so are followed.
func TestRootFollowsAUsersLinkOnlyToThatUsersFiles(t *testing.T) {
	users, roots := t.TempDir(), t.TempDir()
	must.Succeed(t, errors.Join(os.Chown(users, otherUser(), -1), os.WriteFile(roots+"/old", []byte("old"), 0o600)))
	for name, to := range map[string]string{"new": roots + "/new", "old": roots + "/old", "dir": roots, "own": "target"} {
		must.Succeed(t, errors.Join(os.Symlink(to, users+"/"+name), os.Lchown(users+"/"+name, otherUser(), -1)))
	}
	must.Succeed(t, errors.Join(os.Symlink(users+"/old", roots+"/indirect"), os.Symlink("granted", roots+"/link")))
	forUser := New{Mode: 0o600, OwnerFrom: []string{users}}
	isRoot := os.Geteuid() == 0
	for _, path := range []string{users + "/new", users + "/old", users + "/dir/other", roots + "/indirect"} {
		if err := Write(path, []byte("text"), forUser); (err != nil) != isRoot {
			t.Errorf("the write of %s returns %v", path, err)
		}
	}
	if isRoot {
		expect(t, roots+"/old", "old", 0o600, 0)
		if left, err := os.ReadDir(roots); err != nil || len(left) != 3 {
			t.Errorf("root's directory has %v, %v", left, err)
		}
	}
	for link, target := range map[string]string{users + "/own": users + "/target", roots + "/link": roots + "/granted"} {
		for _, content := range []string{"new", "replaced"} {
			must.Succeed(t, Write(link, []byte(content), forUser))
			expect(t, target, content, 0o600, otherUser())
		}
	}
}
