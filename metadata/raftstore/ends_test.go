package raftstore

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// readCountingLog counts the calls that read a log.
type readCountingLog struct {
	raft.LogStore
	reads int
}

func (l *readCountingLog) FirstIndex() (uint64, error) {
	l.reads++
	return l.LogStore.FirstIndex()
}

func (l *readCountingLog) LastIndex() (uint64, error) {
	l.reads++
	return l.LogStore.LastIndex()
}

func (l *readCountingLog) GetLog(index uint64, to *raft.Log) error {
	l.reads++
	return l.LogStore.GetLog(index, to)
}

func TestRaftsTimersReadNoEndOfTheLogFromDisk(t *testing.T) {
	disk := &readCountingLog{LogStore: raft.NewInmemStore()}
	log := &cachedEnds{LogStore: disk}
	store := func(from, to, term uint64) (err error) {
		for index := from; index <= to; index++ {
			err = errors.Join(err, log.StoreLog(&raft.Log{Index: index, Term: term}))
		}
		return err
	}
	for _, step := range []struct {
		name              string
		change            func() error
		first, last, term uint64
		mayRead           bool
	}{
		{"the first entries", func() error { return store(1, 3, 1) }, 1, 3, 1, true},
		{"nothing", func() error { return nil }, 1, 3, 1, false},
		{"further entries", func() error { return store(4, 9, 1) }, 1, 9, 1, false},
		{"a compaction", func() error { return log.DeleteRange(1, 4) }, 5, 9, 1, false},
		{"a cut end", func() error { return log.DeleteRange(8, 9) }, 5, 7, 1, false},
		{"another log", func() error { return errors.Join(log.DeleteRange(5, 7), store(5, 6, 2)) }, 5, 6, 2, true},
	} {
		changing := step.change()
		disk.reads = 0
		var oldest raft.Log
		first, findingFirst := log.FirstIndex()
		last, findingLast := log.LastIndex()
		if err := errors.Join(changing, findingFirst, findingLast, log.GetLog(first, &oldest)); err != nil {
			t.Fatalf("after %s: %v", step.name, err)
		}
		if first != step.first || last != step.last || oldest.Index != first || oldest.Term != step.term {
			t.Errorf("after %s, the log reaches from %d to %d, and begins with %+v", step.name, first, last, oldest)
		}
		if disk.reads > 0 && !step.mayRead {
			t.Errorf("after %s, the disk was read %d times", step.name, disk.reads)
		}
	}
}
