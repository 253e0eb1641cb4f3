package standby

import (
	"strings"
	"testing"

	"warren/ctl/backup/archive"
)

func TestLossIsNamedBeforeARemoval(t *testing.T) {
	part := &archive.Backup{Queues: []archive.Queue{
		{Name: archive.Name{VHost: "/", Name: "deleted"}, Kept: &archive.Claim{Cause: archive.CauseDeleted}},
		{Name: archive.Name{VHost: "/", Name: "solo"}, Kept: &archive.Claim{Cause: archive.CauseLost}},
	}}
	if text := describePart(part); !strings.Contains(text, `"solo"`) || !strings.HasSuffix(text, "of 2 queues") {
		t.Errorf("the part is described as: %s", text)
	}
}
