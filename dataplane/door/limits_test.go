package door

import (
	"strings"
	"testing"
	"time"
)

// The figures in these tests are those of docs/reference/limits.md.

func TestTransactionOf128MiB(t *testing.T) {
	var size TxSize
	for range 128 {
		if err := size.Add(1 << 20); err != nil {
			t.Fatal(err)
		}
	}
	if err := size.Add(1); err == nil || !strings.Contains(err.Error(), "134217728 bytes") {
		t.Errorf("one byte more: %v", err)
	}
}

func TestDefaultLimitsOfLogins(t *testing.T) {
	if c := (Config{}).withDefaults(); c.MaxHandshakes != 1024 || c.MaxHandshakes/addressShare != 256 || c.EvictAfter != time.Second {
		t.Errorf("%d logins at once, %d of an address, which may be silent for %v", c.MaxHandshakes, c.MaxHandshakes/addressShare, c.EvictAfter)
	}
}
