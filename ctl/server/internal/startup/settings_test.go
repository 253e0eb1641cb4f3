package startup

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"testing"

	"warren/ctl/server/launch"
)

func TestNextCookieFromTheEnvironment(t *testing.T) {
	cfg := launch.Config{
		Cookie: []byte("first cookie"), CookieFile: filepath.Join(t.TempDir(), "cookie"),
		Log: slog.New(slog.DiscardHandler),
	}
	t.Setenv("WARREN_NEXT_COOKIE", "short")
	if FollowCookies(&cfg) == nil {
		t.Error("a cookie of five bytes is accepted")
	}
	t.Setenv("WARREN_NEXT_COOKIE", "second cookie\n")
	if err := FollowCookies(&cfg); err != nil {
		t.Fatal(err)
	}
	if got := string(bytes.Join(cfg.Cookies(), []byte(","))); got != "first cookie,second cookie" {
		t.Errorf("the node accepts %q", got)
	}
}
