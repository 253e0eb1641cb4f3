package journal

import (
	"bytes"
	"sync"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/must"
)

func TestCommitWaitsForABodyThatIsStillBeingCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := testJournal(t, memfs.New(), 0, nil)
		s := NewStream(func(uint64) {})
		_, reserved, copying, err := j.reserve(s, 1, payload(1), make([]byte, 2*vfs.BlockSize), 0, false, nil)
		must.Succeed(t, err)
		j.Sync()
		synctest.Wait()
		if s.Durable() != 0 {
			t.Error("the batch was written before its bodies were complete")
		}
		fill(reserved, copying)
		must.Succeed(t, j.Flush())
	})
}

func TestBodiesOfConcurrentPutsAreWrittenWhole(t *testing.T) {
	sizes := []int{vfs.BlockSize - 1, vfs.BlockSize, 3*vfs.BlockSize + 5, vfs.BufferSize - 7, 2*vfs.BufferSize + 11}
	fsys := memfs.New()
	j := testJournal(t, fsys, 0, nil)
	var queues sync.WaitGroup
	for i, size := range sizes {
		queues.Go(func() {
			s, body := NewStream(func(uint64) {}), bytes.Repeat([]byte{byte(i + 1)}, size)
			for lsn := range uint64(4) {
				_, err := j.Put(s, lsn+1, payload(lsn+1), body, false)
				if err != nil {
					t.Error(err)
				}
				j.Sync()
			}
		})
	}
	queues.Wait()
	must.Succeed(t, j.Close())
	records := 0
	reopened, damages, err := Load(j.o, visit(nil)) // Load checks the checksum of each record.
	must.Succeed(t, err)
	defer reopened.Abandon()
	must.Succeed(t, reopened.Replay(visit(func(Pos, []byte) error {
		records++
		return nil
	})))
	if len(damages) > 0 || records != 4*len(sizes) {
		t.Errorf("%d records were read, with the damages %v", records, damages)
	}
}
