package firehose

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"warren/dataplane/base/memory"
	"warren/dataplane/message"
)

func TestBufferHasLimits(t *testing.T) {
	for name, tc := range map[string]struct{ size, kept int }{
		"messages": {1, 16384}, "bytes": {1 << 20, 32}, "one larger than the buffer": {33 << 20, 1},
	} {
		var log bytes.Buffer
		pool := memory.NewPool(32 << 20)
		p, m := New(Config{Log: slog.New(slog.NewTextHandler(&log, nil)), Pool: pool}), message.Message{Body: make([]byte, tc.size)}
		for range tc.kept + 5 {
			p.Published(Channel{VHost: "/"}, m, nil)
		}
		if len(p.buffer) != tc.kept || pool.Used() != int64(tc.kept*tc.size) || p.dropped.Load() != 5 {
			t.Errorf("%s: %d messages of %d bytes wait and %d were dropped; want %d and 5",
				name, len(p.buffer), pool.Used(), p.dropped.Load(), tc.kept)
		}
		p.discardBuffered()
		if pool.Used() != 0 {
			t.Errorf("%s: %d bytes outlast the publisher", name, pool.Used())
		}
		if strings.Count(log.String(), "are being dropped") != 1 {
			t.Errorf("%s: want one warning, got %q", name, log.String())
		}
	}
}
