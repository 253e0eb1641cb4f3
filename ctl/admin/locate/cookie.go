package locate

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"

	"warren/dataplane/base/files/textfile"
)

// CookieName is the cookie's file in a node's data directory.
const CookieName = ".cookie"

// Limits of a cookie, in bytes. Below MinCookie it would be guessed (dataplane/link refuses it too).
const (
	MinCookie = 8
	maxCookie = 4096
)

// CookieError is a cookie file that cannot be used, and what to do about it.
type CookieError struct {
	File string
	Err  error
}

// Error implements error.
func (e *CookieError) Error() string { return fmt.Sprintf("cookie file %s: %v", e.File, e.Err) }

// Unwrap returns the cause.
func (e *CookieError) Unwrap() error { return e.Err }

// ReadCookie reads the secret that the nodes of a cluster and their tools share; white space around it does not count. The
// file must be readable by its owner alone (mode 0400 or 0600), but see sharedWithVolume and IgnoresModes.
// Error: *CookieError; it wraps os.ErrNotExist if there is none.
func ReadCookie(file string) ([]byte, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, &CookieError{file, err}
	}
	if perm := info.Mode().Perm(); perm&0o077 != 0 && !sharedWithVolume(file, perm) && !IgnoresModes(file) {
		return nil, &CookieError{file, fmt.Errorf("mode %#o lets other users read it; make it 0400: chmod 400 %s", perm, file)}
	}
	if !info.Mode().IsRegular() {
		return nil, &CookieError{file, errors.New("is not a regular file")}
	}
	if info.Size() > maxCookie {
		return nil, &CookieError{file, fmt.Errorf("has %d bytes; the limit is %d", info.Size(), maxCookie)}
	}
	content, err := textfile.Read(file)
	if err != nil {
		return nil, &CookieError{file, err}
	}
	cookie := bytes.TrimSpace(content)
	if len(cookie) == 0 {
		return nil, &CookieError{file, errors.New("is empty; copy the cookie of another node of the cluster, or remove the file for a new one")}
	}
	if len(cookie) < MinCookie {
		return nil, &CookieError{file, fmt.Errorf("has %d bytes; at least %d are needed", len(cookie), MinCookie)}
	}
	return cookie, nil
}

// sharedWithVolume recognises the mode that the fsGroup of a Kubernetes pod gives a node's own cookie at every mount. That mode is
// tolerated: the group may write the whole data directory, so it could replace the cookie anyway.
func sharedWithVolume(file string, perm os.FileMode) bool {
	dir, err := os.Stat(filepath.Dir(file))
	return err == nil && filepath.Base(file) == CookieName && perm == 0o660 && dir.Mode().Perm()&0o070 == 0o070
}

// IgnoresModes reports whether the file system of a file shows every file as open to other users, whatever mode it is given. SMB shares do
// that. Their mount options decide who can read, and the cookie is as safe there as the messages beside it.
func IgnoresModes(file string) bool {
	target, err := filepath.EvalSymlinks(file)
	if err != nil {
		return false
	}
	probe, err := os.CreateTemp(filepath.Dir(target), ".mode-test-")
	if err != nil {
		return false
	}
	defer os.Remove(probe.Name())
	defer probe.Close()
	_ = probe.Chmod(0o600) // such a share either ignores the call or refuses it
	about, err := os.Stat(probe.Name())
	if err != nil {
		return false
	}
	own, err := os.Stat(target)
	return err == nil && isForcedMode(own.Mode().Perm(), about.Mode().Perm())
}

// isForcedMode reports whether a file is no more open than the file system makes a private file beside it.
func isForcedMode(own, private os.FileMode) bool { return private&0o077 != 0 && own&^private == 0 }

// SetCookie stores secret as the cookie in file (mode 0400, its directory 0700), and returns it without surrounding white space. The file
// is replaced atomically, or left alone if it has that cookie already. Error: *CookieError.
func SetCookie(file string, secret []byte) ([]byte, error) {
	secret = bytes.TrimSpace(secret)
	if now, err := ReadCookie(file); err == nil && bytes.Equal(now, secret) {
		return now, nil
	}
	if err := CheckCookie(file, secret); err != nil {
		return nil, err
	}
	if err := withNewCookie(file, secret, (*renameio.PendingFile).CloseAtomicallyReplace); err != nil {
		return nil, &CookieError{file, err}
	}
	return ReadCookie(file)
}

// CheckCookie says whether SetCookie takes a secret. Error: *CookieError.
func CheckCookie(file string, secret []byte) error {
	if size := len(bytes.TrimSpace(secret)); size < MinCookie || size > maxCookie {
		return &CookieError{file, fmt.Errorf("the cookie given has %d bytes; there must be %d to %d", size, MinCookie, maxCookie)}
	}
	return nil
}

// withNewCookie writes secret to a temporary file beside file, and calls place to put that in place.
func withNewCookie(file string, secret []byte, place func(*renameio.PendingFile) error) error {
	dir := filepath.Dir(file)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	temp, err := renameio.NewPendingFile(file, renameio.WithTempDir(dir), renameio.WithPermissions(0o400))
	if err != nil {
		return err
	}
	defer temp.Cleanup()
	_ = temp.Chmod(0o400) // for a share that ignores the mode of a new file; ReadCookie judges the result
	if _, err := temp.Write(append(secret, '\n')); err != nil {
		return err
	}
	return place(temp)
}

// EnsureCookie returns the cookie, and makes the file (mode 0400, its directory 0700, a random secret) if there is none. Two
// processes that start at once end up with the same cookie. Error: *CookieError.
func EnsureCookie(file string) ([]byte, error) {
	cookie, err := ReadCookie(file)
	if !errors.Is(err, os.ErrNotExist) {
		return cookie, err
	}
	random := make([]byte, 32)
	if _, err := rand.Read(random); err != nil {
		return nil, &CookieError{file, fmt.Errorf("generate random bytes: %w", err)}
	}
	secret := []byte(hex.EncodeToString(random))
	err = withNewCookie(file, secret, func(temp *renameio.PendingFile) error { return placeUnlessTaken(temp, file, os.Link) })
	if err != nil && !errors.Is(err, os.ErrExist) {
		return nil, &CookieError{file, err}
	}
	return ReadCookie(file)
}

// placeUnlessTaken gives temp the name file, and never exposes a half-written file. It returns os.ErrExist if another process was faster.
// link is os.Link, which guarantees both. On a file system without hard links, a lock on the directory takes its place.
func placeUnlessTaken(temp *renameio.PendingFile, file string, link func(from, to string) error) error {
	if err := temp.Sync(); err != nil {
		return err
	}
	if err := link(temp.Name(), file); err == nil || errors.Is(err, os.ErrExist) {
		return err
	}
	dir, err := os.Open(filepath.Dir(file))
	if err != nil {
		return err
	}
	defer dir.Close()
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) // without locks, only two first starts at the same instant could disagree
	if _, err := os.Lstat(file); err == nil {
		return os.ErrExist
	}
	return temp.CloseAtomicallyReplace()
}
