package store

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// setOf sets the messages 1 to count aside, and returns the description of their set.
func (r *rig) setOf(count uint64, size int) QuarantineSet {
	r.t.Helper()
	_, err := r.s.SetPartAside(7, Label{VHost: "/", Name: "q", Why: "why"}, func(yield func(backingqueue.Entry, error) bool) {
		for seq := uint64(1); seq <= count && yield(testEntry(seq, size), nil); seq++ {
		}
	})
	must.Succeed(r.t, err)
	sets, err := r.s.QuarantineSets()
	must.Succeed(r.t, err)
	return sets[len(sets)-1]
}

// A damaged NOTE or PROGRESS hides neither the messages of its own set nor the other sets.
func TestAsideWithADamagedDescription(t *testing.T) {
	for _, file := range []string{noteFile, progressFile} {
		for _, content := range []string{"", `{"version":1,"mess`, `{"vdrsion":1,"last":5,"messages":5}`, `{"version":1,"last":5,"messages":"5"}`} {
			r := newRig(t, Options{})
			set := r.setOf(10, 60)
			must.Succeed(r.t, vfs.ReplaceFile(r.fs, set.Path+"/"+file, []byte(content)))
			sets, err := r.s.QuarantineSets()
			if err != nil || len(sets) != 1 || sets[0].Messages != 10 || sets[0].Published != 0 {
				t.Fatalf("%s holds %q, and the sets are %+v, %v", file, content, sets, err)
			}
			if got := seqsOf(t, r.aside(set.Name)); !slices.Equal(got, run(1, 10)) {
				t.Errorf("%s holds %q, and the set has %v", file, content, got)
			}
			if !strings.Contains(r.log.String(), set.Path+"/"+file) {
				t.Errorf("the log does not name the damaged %s: %s", file, r.log)
			}
		}
	}
}

// A sector that the disk cannot read costs a set only the messages in that sector.
func TestAsideWithAnUnreadableSector(t *testing.T) {
	const sector = 4096
	r := newRig(t, Options{})
	set := r.setOf(100, 1000)
	r.fs.Fault(func(op memfs.Op) error {
		touchesSector := op.Off < 6*sector && op.Off+int64(op.Size) > 5*sector
		if op.Kind == memfs.OpRead && strings.HasSuffix(op.Path, ".segment") && touchesSector {
			return unix.EIO
		}
		return nil
	})
	a := r.aside(set.Name)
	if got := seqsOf(t, a); len(got) < 94 || len(got) > 96 || len(a.Damage) != 1 {
		t.Errorf("%d of 100 messages can be read, and the damage is %q", len(got), a.Damage)
	}
}

// A set that has lost a whole file reports damage. Otherwise it would be deleted after its salvage as if it had been complete.
func TestAsideWithAMissingSegment(t *testing.T) {
	r := newRig(t, Options{JournalFileSize: 2000})
	set := r.setOf(100, 60)
	must.Succeed(r.t, r.fs.Remove(set.Path+"/0000000002.segment"))
	a := r.aside(set.Name)
	if got := seqsOf(t, a); len(got) == 100 || len(a.Damage) != 1 {
		t.Errorf("%d of 100 messages can be read, and the damage is %q", len(got), a.Damage)
	}
}
