package clients

import (
	"syscall"
	"testing"

	"warren/dataplane/base/network/connlimit"
)

// The test changes the limit of the whole process, so it must not be parallel.
func TestSharesOfTheFileDescriptors(t *testing.T) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	limitTo := func(limit uint64) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: before.Max}); err != nil {
			t.Fatal(err)
		}
	}
	defer limitTo(before.Cur)
	for _, tc := range []struct {
		limit, clients uint64
		port           int
	}{{1024, 768, 32}, {400, 272, 16}, {200, 100, 16}} {
		limitTo(tc.limit)
		if clients, port := Descriptors(), connlimit.CapToFileLimit(1000); clients != tc.clients || port != tc.port {
			t.Errorf("of %d descriptors clients get %d and a port %d, want %d and %d", tc.limit, clients, port, tc.clients, tc.port)
		}
	}
}
