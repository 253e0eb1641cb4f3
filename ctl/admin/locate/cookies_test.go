package locate

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCookiesFollowTheirFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cookie")
	next := file + NextSuffix
	var log bytes.Buffer
	c := FollowCookies(file, []byte("first cookie"), nil, slog.New(slog.NewTextHandler(&log, nil)))
	write := func(file, text string) func() error {
		return func() error { return os.WriteFile(file, []byte(text), 0o600) }
	}
	for _, step := range []struct {
		name string
		do   func() error
		want string
	}{
		{"start", write(file, "first cookie\n"), "first cookie"},
		{"next cookie is too short", write(next, "short"), "first cookie"},
		{"next cookie", write(next, "second cookie\n"), "first cookie,second cookie"},
		{"moved into place", func() error { return os.Rename(next, file) }, "second cookie"},
		{"emptied", write(file, ""), "second cookie"},
		{"removed", func() error { return os.Remove(file) }, "second cookie"},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		c.Current()
		if got := string(bytes.Join(c.Current(), []byte(","))); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
	if got := strings.Count(log.String(), "cannot be used"); got != 3 || strings.Contains(log.String(), "second cookie") {
		t.Errorf("got %d warnings, want 3 and no secret:\n%s", got, &log)
	}
}
