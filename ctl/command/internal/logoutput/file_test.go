package logoutput

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"warren/dataplane/broker/config"
)

func TestLogGoesOnInItsFileAfterLogrotate(t *testing.T) {
	for manner, rotate := range map[string]func(path string) error{
		"nocreate": func(path string) error { return os.Rename(path, path+".1") },
		"create": func(path string) error {
			return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, nil, 0o600))
		},
		"copytruncate": func(path string) error { return os.Truncate(path, 0) },
		"no directory": func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
	} {
		path := filepath.Join(t.TempDir(), "logs", "node.log")
		f, err := OpenFile(path, config.Log{}, func(int) []byte { return []byte("gap\n") }, nil)
		if err != nil {
			t.Fatal(err)
		}
		for round := range 3 {
			if round == 1 { // the file that the node begins itself is opened in another way
				err = f.Rotate()
			}
			f.Write([]byte("before\n"))
			if err := errors.Join(err, rotate(path)); err != nil {
				t.Fatal(err)
			}
			f.Write([]byte("after\n"))
			if text, err := os.ReadFile(path); string(text) != "after\n" || f.Fault() != nil {
				t.Errorf("%s, round %d: the file has %q: %v, %v", manner, round, text, err, f.Fault())
			}
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}
}

// writeMegabytes opens a log that is rotated at 1 MiB, and writes a little more than 2 MiB to it, the last line being "end".
func writeMegabytes(t *testing.T, path string) {
	t.Helper()
	f, err := OpenFile(path, config.Log{MaxSize: 1}, nil, func(error) []byte { return []byte("not rotated\n") })
	if err != nil {
		t.Fatal(err)
	}
	for range 25 {
		f.rotated.Write(bytes.Repeat([]byte("x"), 100_000))
	}
	f.rotated.Write([]byte("end"))
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

// The name is too long to take a timestamp, so even root cannot rename the file.
func TestLogGoesOnInAFileThatCannotBeRenamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("n", 250))
	writeMegabytes(t, path)
	text, err := os.ReadFile(path)
	if lines := strings.ReplaceAll(string(text), "x", ""); err != nil || lines != "not rotated\nnot rotated\nend" || len(text)-len(lines) != 2_500_000 {
		t.Errorf("the file has %d bytes, and among them %q: %v", len(text), lines, err)
	}
}

func TestLinkedLogIsRotatedWhereItIs(t *testing.T) {
	link, disk := filepath.Join(t.TempDir(), "link.log"), t.TempDir()
	if err := os.Symlink(filepath.Join(disk, "node.log"), link); err != nil {
		t.Fatal(err)
	}
	writeMegabytes(t, link)
	text, err := os.ReadFile(filepath.Join(disk, "node.log"))
	files, _ := os.ReadDir(disk)
	if _, ofLink := os.Readlink(link); ofLink != nil || err != nil || !bytes.HasSuffix(text, []byte("end")) || len(files) != 3 {
		t.Errorf("the disk has %v: %v, %v", files, err, ofLink)
	}
}

func TestPipeIsNotRotated(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	f, err := OpenFile(path, config.Log{}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(f.Rotate(), f.Close())
	if files, _ := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 || files[0].Type() != os.ModeNamedPipe {
		t.Errorf("the directory has %v: %v", files, err)
	}
}
