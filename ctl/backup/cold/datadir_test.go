package cold

import (
	"path/filepath"
	"testing"

	"warren/metadata/raftstore"
)

// After a fault, the backup would go on with the rescue of damaged metadata, which mostly gives the same result.
func TestSoundMetadataAreReadWithoutAFault(t *testing.T) {
	d := &dataDir{path: t.TempDir()}
	d.identity.Node, d.identity.Cluster = "a", "cluster"
	if err := raftstore.Bootstrap(filepath.Join(d.path, "raft"), "a", "a:25672"); err != nil {
		t.Fatal(err)
	}
	if err := d.readMetadata(filepath.Join(t.TempDir(), "0", "raft")); err != nil || len(d.members) != 1 {
		t.Errorf("the members are %v: %v", d.members, err)
	}
}
