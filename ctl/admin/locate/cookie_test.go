package locate

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/renameio/v2"
)

func TestOneCookieWinsWithoutHardLinks(t *testing.T) {
	file := filepath.Join(t.TempDir(), CookieName)
	noLinks := func(string, string) error { return syscall.EOPNOTSUPP }
	var winners atomic.Int32
	var starts sync.WaitGroup
	for range 16 {
		starts.Go(func() {
			err := withNewCookie(file, []byte("a long secret"), func(temp *renameio.PendingFile) error {
				return placeUnlessTaken(temp, file, noLinks)
			})
			if err == nil {
				winners.Add(1)
			} else if !errors.Is(err, os.ErrExist) {
				t.Error(err)
			}
		})
	}
	starts.Wait()
	if cookie, err := ReadCookie(file); winners.Load() != 1 || string(cookie) != "a long secret" {
		t.Errorf("%d starts have placed their cookie, and the file has %q: %v", winners.Load(), cookie, err)
	}
}

// A chmod -R 777 is no share without modes: the owner can repair it.
func TestOpenCookieInAnOpenDirectoryIsRefused(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, CookieName)
	if err := errors.Join(os.WriteFile(file, []byte("a long secret"), 0o600), os.Chmod(file, 0o777), os.Chmod(dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	_, err := ReadCookie(file)
	if left, _ := os.ReadDir(dir); err == nil || len(left) != 1 {
		t.Errorf("error %v, and the directory has %v", err, left)
	}
}

func TestModesThatAShareForces(t *testing.T) {
	for modes, want := range map[[2]os.FileMode]bool{
		{0o777, 0o777}: true, {0o555, 0o755}: true, {0o644, 0o644}: true, {0o777, 0o600}: false, {0o644, 0o660}: false,
	} {
		if got := isForcedMode(modes[0], modes[1]); got != want {
			t.Errorf("a cookie with %v where private files get %v: %t", modes[0], modes[1], got)
		}
	}
}
