package definitions

import (
	"strings"
	"testing"
)

// A file counts eight times its bytes and 200 bytes for each value, and the watermark 128 MiB at least.
func TestFileMustFitBelowTheWatermark(t *testing.T) {
	values := func(n int) []byte { return []byte("[" + strings.Repeat("0,", n-1) + "0]") } // 216 bytes for each
	for _, tc := range []struct {
		text      []byte
		watermark uint64
		fits      bool
	}{
		{values(620_000), 0, true}, {values(622_000), 0, false}, {values(622_000), 129 << 20, true},
	} {
		if err := CheckSize(tc.text, tc.watermark); (err == nil) != tc.fits {
			t.Errorf("%d bytes below a watermark of %d: %v", len(tc.text), tc.watermark, err)
		}
	}
}
