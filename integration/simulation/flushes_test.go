package simulation

import (
	"slices"
	"testing"
)

func TestFlushLogCountsOnlySyncedMessages(t *testing.T) {
	log := newFlushLog()
	whole, split, unsynced, other := &Disk{}, &Disk{}, &Disk{}, &Disk{}
	on := func(d *Disk) diskFile { return diskFile{d, storeDir + "/1.journal"} }
	log.watch("p1.2/34")
	log.written(on(whole), 0, []byte("\x00p1.2/34 \x00"))
	log.written(on(split), 0, []byte("\x00p1.2/3"))
	log.written(on(split), 7, []byte("4 \x00"))
	log.written(on(unsynced), 0, []byte("p1.2/34 "))
	log.written(on(other), 0, []byte("p1.2/345 p1.3/34 "))
	for _, d := range []*Disk{whole, split, other} {
		log.synced(on(d))
	}
	if got := log.take("p1.2/34"); !slices.Equal(got, []*Disk{whole, split}) {
		t.Errorf("%d disks have the message, instead of the first two", len(got))
	}
}
