package clients

import "testing"

// A node gets all these places only where ulimit -n is 32,768 or more, so its own test may see fewer.
func TestPlacesForProxyHeaders(t *testing.T) {
	if maxPendingHeaders != 1024 {
		t.Errorf("%d connections may owe their PROXY header, and docs/reference/limits.md says 1,024", maxPendingHeaders)
	}
}
