package backup

import (
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
)

func TestBackupOfADeletedVHostFails(t *testing.T) {
	b := &archive.Backup{VHosts: []string{"kept"}, Definitions: []byte(`{"vhosts":[{"name":"kept"}]}`)}
	if err := hasVHosts(b); err != nil {
		t.Error(err)
	}
	b.VHosts = append(b.VHosts, "deleted")
	if err := hasVHosts(b); admin.CodeOf(err) != admin.CodeNoSuchVHost {
		t.Errorf("the error is %v", err)
	}
}
