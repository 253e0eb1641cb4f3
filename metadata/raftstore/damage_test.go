package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestDamageOfARunningNodeIsFoundWithinAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, found := openDisk(t, t.TempDir()), make(chan error, 1)
		defer disk.Close()
		var entry raft.Log
		if err := errors.Join(disk.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("written")}), disk.Disk.GetLog(1, &entry)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		s := &Store{ctx: ctx, disk: disk, log: slog.New(slog.DiscardHandler), cfg: Config{Damaged: func(err error) { found <- err }}}
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(s.scrub)
		time.Sleep(time.Hour)
		synctest.Wait()
		if len(found) > 0 {
			t.Fatalf("a whole disk: %v", <-found)
		}
		entry.Data = []byte("altered")
		if err := disk.Disk.StoreLog(&entry); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if len(found) == 0 {
			t.Error("an altered entry was not found")
		}
	})
}
