package command

import (
	"io"
	"reflect"
	"testing"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
)

func TestOverflowFailsARestoreAndARehearsal(t *testing.T) {
	c := &backupCall{call: &call{command: &command{}, env: Env{Stdout: io.Discard}}}
	r := &backup.RestoreResult{Backup: &archive.Backup{ID: "b"}, Overflows: []string{"3 dropped"}}
	got := []error{c.sayRestored(r, false), c.sayRehearsed(r)}
	want := []error{errorf(exitDataErr, "3 dropped"), errorf(exitDataErr, "3 dropped\nBackup b cannot be restored completely")}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the verdicts are %v, want %v", got, want)
	}
}
