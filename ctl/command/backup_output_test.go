package command

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackupProgressLeavesOutTheWaitBeforeTheFirstMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := &backupProgress{env: Env{Stderr: &out}, unit: "messages"}
		time.Sleep(time.Minute)
		p.show(10, 2010)
		time.Sleep(10 * time.Second)
		p.show(1010, 2010)
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "1010 of 2010 messages, 100/s, about 10s left") {
			t.Errorf("the progress is %q", got)
		}
	})
}
