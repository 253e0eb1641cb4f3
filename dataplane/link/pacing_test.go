package link

import (
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
)

func TestARefusedRestartOfBBRIsLoggedOnce(t *testing.T) {
	var log lockedBuffer
	a, _ := pair(t, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
	s, err := a.currentSession("b@h")
	if err != nil {
		t.Fatal(err)
	}
	warnings := func() int { return strings.Count(log.String(), "tcp_allowed_congestion_control") }
	s.reportFailedRestart(net.ErrClosed)
	if warnings() != 0 {
		t.Errorf("a closed connection caused a warning: %s", log.String())
	}
	s.reportFailedRestart(os.ErrPermission)
	s.reportFailedRestart(os.ErrPermission)
	if warnings() != 1 {
		t.Errorf("two refusals caused %d warnings, want 1: %s", warnings(), log.String())
	}
}
