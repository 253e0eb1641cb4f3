package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestRemainsMendOneBit(t *testing.T) {
	dir, s := t.TempDir(), state.New()
	command, err := state.Encode(&state.InitCluster{ID: "in-snapshot"}, state.Request{})
	must.Succeed(t, err)
	s.Apply(1, command)
	disk, err := OpenFiles(dir, hclog.NewNullLogger())
	must.Succeed(t, err)
	_, transport := raft.NewInmemTransport("")
	sink, err := disk.Create(1, 1, 1, raft.Configuration{}, 0, transport)
	must.Succeed(t, err)
	must.Succeed(t, (&fsmSnapshot{s.Image()}).Persist(sink))
	must.Succeed(t, (&checksummedDisk{Disk: disk}).StoreLogs([]*raft.Log{{Index: 2, Term: 1, Data: []byte("second"), Extensions: []byte("t1")}, {Index: 3, Term: 1, Data: []byte("third")}}))
	must.Succeed(t, errors.Join(disk.Applied(3), disk.Close()))

	snapshot := filepath.Join("snapshots", sink.ID())
	for _, tc := range []struct{ file, was, now, want string }{
		{"raft.db", "second", "secone", "in-snapshot second third, 0 lost"},
		{"raft.db", "Index\x03", "Index\x07", "in-snapshot second third, 0 lost"},
		{"raft.db", "logs", "LOGS", "in-snapshot second third, 0 lost"},
		{"raft.db", "second", "SECOND", "in-snapshot third, 1 lost"},
		{"raft.db", "third", "THIRD", "in-snapshot second, 1 lost"},
		{snapshot + "/state.bin", "in-snapshot", "In-snapshot", "in-snapshot second third, 0 lost"},
		{snapshot + "/meta.json", "CRC", "CRB", "in-snapshot second third, 0 lost"},
		{snapshot + "/state.bin", "in-snapshot", "IN-SNAPSHOT", " second third, 1 lost"},
	} {
		path := filepath.Join(dir, tc.file)
		whole, err := os.ReadFile(path)
		must.Succeed(t, err)
		must.Succeed(t, os.WriteFile(path, bytes.ReplaceAll(whole, []byte(tc.was), []byte(tc.now)), 0o600))
		r := SalvageMetadata(dir)
		got := r.Base.ClusterID()
		for _, e := range r.Entries {
			got += " " + string(e.Data)
		}
		if got := fmt.Sprintf("%s, %d lost", got, r.Lost); got != tc.want || !bytes.Contains(whole, []byte(tc.was)) {
			t.Errorf("%q leaves %s", tc, got)
		}
		must.Succeed(t, os.WriteFile(path, whole, 0o600))
	}
}
