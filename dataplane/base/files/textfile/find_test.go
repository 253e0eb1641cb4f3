package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tree makes a directory with files and links. Its name has wildcards, which must be taken literally.
func tree(t *testing.T) string {
	t.Helper()
	top := filepath.Join(t.TempDir(), "[top]")
	for _, file := range []string{"d/b.conf", "d/a.conf", "d/notes", "d/sub/c.conf"} {
		path := filepath.Join(top, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(file), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{"link": "d", "loop": "loop", "dangling": "nowhere"} {
		if err := os.Symlink(target, filepath.Join(top, link)); err != nil {
			t.Fatal(err)
		}
	}
	return top
}

func TestFind(t *testing.T) {
	top := tree(t)
	for pattern, want := range map[string]string{
		"d/*.conf": "d/a.conf d/b.conf", "link/a.conf": "link/a.conf", "d/*": "d/a.conf d/b.conf d/notes", "d/*/*.conf": "d/sub/c.conf",
		"d/sub": "d/sub", "d/absent": "", "absent/*.conf": "", "": "",
	} {
		found, err := Find(top, pattern)
		if got := strings.ReplaceAll(strings.Join(found, " "), top+"/", ""); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", pattern, got, err, want)
		}
	}
	for pattern, want := range map[string]string{
		"loop/*.conf": "loop", "dangling/*.conf": "dangling is a link to nowhere", "d/notes/*.conf": "not a directory", "d/[": "syntax error",
	} {
		if found, err := Find(top, pattern); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want an error with %q", pattern, found, err, want)
		}
	}
}

func TestReadOptional(t *testing.T) {
	top := tree(t)
	if content, exists, err := ReadOptional(top + "/link/notes"); string(content) != "d/notes" || !exists || err != nil {
		t.Errorf("a file: %q, %t, %v", content, exists, err)
	}
	for name, fails := range map[string]bool{"absent": false, "absent/x": false, "d": true, "loop": true, "dangling": true, "dangling/x": true} {
		if _, exists, err := ReadOptional(filepath.Join(top, name)); exists || (err != nil) != fails {
			t.Errorf("%s: exists %t, error %v", name, exists, err)
		}
	}
}
