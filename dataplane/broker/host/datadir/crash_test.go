package datadir

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/must"
)

// A start that ends before the node is up has dealt with no crash, however orderly it ends.
func TestCrashIsRememberedUntilTheNodeIsUp(t *testing.T) {
	files := memfs.New()
	for i, start := range []struct{ crashed, up, closes bool }{
		{up: true}, {crashed: true, closes: true}, {crashed: true, up: true, closes: true}, {closes: true}, {},
	} {
		d := open(t, files)
		incarnation, err := d.NextIncarnation()
		must.Succeed(t, err)
		if d.Crashed() != start.crashed {
			t.Errorf("start %d: Crashed is %v", i, d.Crashed())
		}
		if start.up {
			must.Succeed(t, d.SetProposedIncarnation(incarnation))
		}
		if start.closes {
			must.Succeed(t, d.SetCleanShutdown())
		}
		d.Close()
	}
}

// Wherever the power fails, the files can be read, no incarnation is given out twice, and the members are the old or the new ones.
func TestPowerFailsAtEachStep(t *testing.T) {
	files, chance := memfs.New(), rand.New(rand.NewPCG(1, 2))
	var given, stored uint64
	for round := range 400 {
		d := open(t, files)
		members, err := d.Members()
		must.Succeed(t, err)
		if stored > 0 && (len(members) != 1 || members[0].Incarnation < stored) {
			t.Fatalf("round %d: members %v, after %d was stored", round, members, stored)
		}
		steps := round % 20
		files.Fault(func(memfs.Op) error {
			steps--
			if steps < 0 {
				return errors.New("no power")
			}
			return nil
		})
		if next, err := d.NextIncarnation(); err == nil {
			if next <= given {
				t.Fatalf("round %d: incarnation %d after %d", round, next, given)
			}
			given = next
			if d.SetMembers([]Member{{Incarnation: next}}) == nil {
				stored = next
			}
		}
		files.Fault(nil)
		d.Close()
		files.Crash(chance)
	}
	if stored == 0 {
		t.Error("no round came to its end")
	}
}

// A reset that is interrupted never leaves metadata that vouch for messages which are gone.
func TestWipeIsInterrupted(t *testing.T) {
	for _, stuck := range []string{"raft", "members", "queues"} {
		files := memfs.New()
		d := open(t, files)
		must.Succeed(t, errors.Join(files.MkdirAll(d.path+"/raft"), files.MkdirAll(d.path+"/queues"), d.SetMembers(nil)))
		files.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpRemove && strings.HasSuffix(op.Path, stuck) {
				return fs.ErrPermission
			}
			return nil
		})
		if err := d.Wipe(); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s stays: %v", stuck, err)
		}
		if left, _ := files.ReadDir(d.path); !slices.Contains(left, "queues") {
			t.Errorf("%s stays: left are %v", stuck, left)
		}
	}
}

// Files as nodes have written them are read, with fields of later versions too.
func TestFormatOne(t *testing.T) {
	files := memfs.New()
	must.Succeed(t, files.MkdirAll("/d"))
	must.Succeed(t, vfs.WriteFile(files, "/d/node", []byte(`{"format":1,"node":"a","incarnation":9,"up":8,"above":7,"cluster":"c","time_ahead":-6,
		"joining":true,"identified":true,"closed":true,"shunned":["b"],"later":1}`)))
	must.Succeed(t, vfs.WriteFile(files, "/d/members", []byte(`{"format":1,"members":[{"node":"a","address":"a:1","voter":true,"incarnation":8}]}`)))
	d, err := Open(files, time.Now, "/d", "a")
	must.Succeed(t, err)
	want := Identity{
		Format: 1, Node: "a", Incarnation: 9, Up: 8, Above: 7, Cluster: "c", TimeAhead: -6, Joining: true, Identified: true, Closed: true,
		Shunned: []string{"b"},
	}
	if !reflect.DeepEqual(d.Identity(), want) {
		t.Errorf("identity %+v", d.Identity())
	}
	if members, err := d.Members(); !slices.Equal(members, []Member{{"a", "a:1", true, 8}}) {
		t.Errorf("members %v, %v", members, err)
	}
	must.Succeed(t, vfs.ReplaceFile(files, "/d/members", []byte(`{"format":1,"memb`)))
	if members, err := d.Members(); err == nil {
		t.Errorf("a damaged list is taken for %v", members)
	}
}
