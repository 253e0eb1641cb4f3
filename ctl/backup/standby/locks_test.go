package standby

import (
	"os"
	"testing"
)

// On a share that maps owners, a user's own files belong to somebody else.
func TestMappedOwnerIsNoOtherUser(t *testing.T) {
	dir := t.TempDir()
	held, err := lock(t.Context(), dir, followerLock)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	err = checkOwner(dir, os.Geteuid()+1)
	if left, _ := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the error is %v, and the directory has %v", err, left)
	}
}
