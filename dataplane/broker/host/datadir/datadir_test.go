package datadir

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/clock"
	"warren/metadata/base/must"
)

const name = "rabbit@a"

func open(t *testing.T, files vfs.FS) *Dir {
	t.Helper()
	d, err := Open(files, time.Now, "/data", name)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// What was remembered is there after a crash, and incarnations only grow.
func TestRemembers(t *testing.T) {
	files := memfs.New()
	d := open(t, files)
	if d.IncarnationAtOpen() != 0 || d.Identity().Node != name {
		t.Errorf("a new directory: %+v, found %d", d.Identity(), d.IncarnationAtOpen())
	}
	first, err := d.NextIncarnation()
	must.Succeed(t, err)
	must.Succeed(t, d.SetProposedIncarnation(first), d.SetCluster("c0"))
	if d.Identity().Cluster != "c0" {
		t.Errorf("belongs to cluster %q", d.Identity().Cluster)
	}
	must.Succeed(t, d.SetJoining("before"), d.SetRecovered("c1", []string{"rabbit@x"}))
	members := []Member{{Node: name, Address: "a:1", Voter: true, Incarnation: first}, {Node: "rabbit@b", Address: "b:1"}}
	must.Succeed(t, d.SetMembers(members))
	want := Identity{Format: format, Node: name, Incarnation: first, Up: first, Joining: true, Cluster: "c1", Shunned: []string{"rabbit@x"}}
	d.Close()
	files.Crash(rand.New(rand.NewPCG(1, 2)))
	d = open(t, files)
	if got := d.Identity(); !reflect.DeepEqual(got, want) || d.IncarnationAtOpen() != first {
		t.Errorf("after a crash: %+v, found %d; want %+v", got, d.IncarnationAtOpen(), want)
	}
	if got, err := d.Members(); err != nil || !reflect.DeepEqual(got, members) {
		t.Errorf("members %+v, %v", got, err)
	}
	second, err := d.NextIncarnation()
	must.Succeed(t, err)
	must.Succeed(t, d.SetIncarnationFloor(second+1000))
	third, err := d.NextIncarnation()
	must.Succeed(t, err)
	if second <= first || third != second+1001 || d.PreviousIncarnation() != second {
		t.Errorf("incarnations %d, %d, %d; %d before", first, second, third, d.PreviousIncarnation())
	}
}

// A node that leaves its cluster keeps its name and its incarnations, and nothing else.
func TestWipe(t *testing.T) {
	files := memfs.New()
	d := open(t, files)
	incarnation, err := d.NextIncarnation()
	must.Succeed(t, err, d.SetJoining("c1"), d.SetMembers([]Member{{Node: name}}), files.MkdirAll("/data/raft"), files.MkdirAll("/data/queues/7"))
	must.Succeed(t, d.Wipe())
	if got := d.Identity(); got.Incarnation != incarnation || got.Joining || got.Identified || got.Cluster != "" {
		t.Errorf("wiped: %+v", got)
	}
	for _, path := range []string{"/data/raft", "/data/queues", "/data/members"} {
		if _, err := files.ReadDir(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left: %v", path, err)
		}
	}
}

func TestRefusedDirectories(t *testing.T) {
	for what, tc := range map[string]struct{ content, want string }{
		"damaged":   {`{"format":1,`, "restore the file, or move the data directory away"},
		"newer":     {`{"format":9,"node":"rabbit@a"}`, "written by a newer Warren"},
		"another's": {`{"format":1,"node":"rabbit@b"}`, "a node cannot be renamed"},
		"never up":  {`{"format":1,"node":"rabbit@a","incarnation":5}`, ""},
	} {
		files := memfs.New()
		must.Succeed(t, files.MkdirAll("/data"), vfs.ReplaceFile(files, "/data/node", []byte(tc.content)))
		d, err := Open(files, time.Now, "/data", name)
		if tc.want == "" {
			if err != nil || d.Identity().Up != 0 || d.IncarnationAtOpen() != 5 {
				t.Errorf("%s: %v, %v", what, d, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v", what, err)
		}
		must.Succeed(t, vfs.ReplaceFile(files, "/data/node", []byte(`{"format":1,"node":"rabbit@a"}`)))
		open(t, files) // what was refused is not held
	}
	files := memfs.New()
	d := open(t, files)
	if _, err := Open(files, time.Now, "/data", name); !errors.Is(err, ErrInUse) {
		t.Errorf("opened twice: %v", err)
	}
	must.Succeed(t, vfs.ReplaceFile(files, "/data/members", []byte("[")))
	if _, err := d.Members(); err == nil || !strings.Contains(err.Error(), "/data/members") {
		t.Errorf("damaged members: %v", err)
	}
}

// A disk that fails changes nothing in memory either.
func TestFailingDisk(t *testing.T) {
	files := memfs.New()
	d := open(t, files)
	before := d.Identity()
	broken := errors.New("broken")
	files.Fault(func(memfs.Op) error { return broken })
	if _, err := d.NextIncarnation(); !errors.Is(err, broken) {
		t.Errorf("a new incarnation: %v", err)
	}
	if err := d.SetProposedIncarnation(9); !errors.Is(err, broken) || !reflect.DeepEqual(d.Identity(), before) {
		t.Errorf("%v; remembers %+v", err, d.Identity())
	}
}

// The incarnation that follows a crash is told, once.
func TestCrashed(t *testing.T) {
	files := memfs.New()
	for _, step := range []struct {
		name         string
		close, crash bool
	}{{"new", true, false}, {"after a stop", false, false}, {"after a crash", false, true}} {
		d := open(t, files)
		_, err := d.NextIncarnation()
		must.Succeed(t, err)
		if d.Crashed() != step.crash {
			t.Errorf("%s: Crashed is %v", step.name, d.Crashed())
		}
		_, err = d.NextIncarnation()
		must.Succeed(t, err)
		if d.Crashed() {
			t.Errorf("%s: the incarnation after that counts as crashed", step.name)
		}
		if step.close {
			must.Succeed(t, d.SetCleanShutdown())
		}
		d.Close()
	}
}

// The cluster's time is remembered while it is followed: when it has moved by a tenth of a second, not before.
func TestFollowTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, memfs.New())
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		var ahead atomic.Int64
		go func() {
			defer close(done)
			d.FollowTime(ctx, func() clock.Even { return clock.Exact(time.Now()).Even.Add(ahead.Load()) }, slog.New(slog.DiscardHandler))
		}()
		for _, step := range []struct{ ahead, remembered int64 }{{99, 0}, {5000, 5000}, {5099, 5000}, {5100, 5100}, {-3000, -3000}} {
			ahead.Store(step.ahead)
			time.Sleep(2 * timePoll)
			if got := d.Identity().TimeAhead; got != step.remembered {
				t.Errorf("%d ms ahead: remembers %d, want %d", step.ahead, got, step.remembered)
			}
		}
		cancel()
		<-done
	})
}

// A directory whose parent another user owns can be used; one that may be gone after a crash cannot.
func TestParent(t *testing.T) {
	for failure, usable := range map[error]bool{fs.ErrPermission: true, errors.New("broken"): false} {
		files := memfs.New()
		files.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpSyncDir && op.Path == "/" {
				return failure
			}
			return nil
		})
		if _, err := Open(files, time.Now, "/data", name); (err == nil) != usable {
			t.Errorf("%v: %v", failure, err)
		}
	}
}

// Each incarnation says that the node is a member. Only the first needs the disk for it, which may be full later.
func TestMembershipIsWrittenOnce(t *testing.T) {
	files := memfs.New()
	d, err := Open(files, time.Now, "/data", "a")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	err = errors.Join(d.SetJoining("c"), d.SetMember())
	files.Fault(func(memfs.Op) error { return syscall.ENOSPC })
	if err := errors.Join(err, d.SetMember()); err != nil || d.Identity().Joining || !d.Identity().Identified {
		t.Errorf("%+v, %v", d.Identity(), err)
	}
}
