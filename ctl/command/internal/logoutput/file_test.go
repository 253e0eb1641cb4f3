package logoutput

import (
	"errors"
	"os"
	"path/filepath"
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
		f, err := OpenFile(path, config.Log{}, func(int) []byte { return []byte("gap\n") })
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
