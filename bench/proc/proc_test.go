package proc

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"
)

func TestWatchSeesWorkAndMemory(t *testing.T) {
	w, err := Watch([]int{os.Getpid()})
	if err != nil {
		t.Fatal(err)
	}
	before := Self()
	for x := 1; Self()-before < 60*time.Millisecond; x++ {
		_ = x * x
	}
	u, err := w.Stop()
	if err != nil {
		t.Fatal(err)
	}
	if u.Total() < 40*time.Millisecond || u.Total() > 5*time.Second {
		t.Errorf("CPU %v for 60 ms of work", u.Total())
	}
	if u.SumPeak < 1<<20 || u.SumPeak != u.PeakRSS[0] {
		t.Errorf("memory %d, %v", u.SumPeak, u.PeakRSS)
	}
}

func TestGoneProcessIsAnError(t *testing.T) {
	if _, err := Watch([]int{1 << 22}); err == nil {
		t.Error("a process that does not exist can be watched")
	}
}

func TestActivityCountsWritesReadsAndSwitches(t *testing.T) {
	self := []int{os.Getpid()}
	before, err := ActivityOf(self)
	if err != nil {
		t.Fatal(err)
	}
	for range 100 {
		if err := os.WriteFile(os.DevNull, []byte{1}, 0); err != nil {
			t.Fatal(err)
		}
	}
	after, err := ActivityOf(self)
	if err != nil || after.Writes < before.Writes+100 || after.Reads <= before.Reads || after.Switches == 0 {
		t.Errorf("%+v before and %+v after 100 writes, %v", before, after, err)
	}
	if _, err := ActivityOf([]int{1 << 22}); err == nil {
		t.Error("a process that does not exist has counters")
	}
}

func TestOperationsOfADisk(t *testing.T) {
	dir := t.TempDir()
	const diskstats = "8 0 sda 402 0 6924 101 554 270 5968 1286 0 1128 2333\n" +
		"8 16 sdb 402 0 6924 101 554 270 5968 1286 0 1128 2333 0 0 0 0 304 946\n"
	if err := os.WriteFile(filepath.Join(dir, "diskstats"), []byte(diskstats), 0o600); err != nil {
		t.Fatal(err)
	}
	system, err := blockdevice.NewFS(dir, dir)
	if err != nil {
		t.Fatal(err)
	}
	got, err := operationsOf(system, unix.Mkdev(8, 16))
	if want := (DiskOperations{Writes: 554, Flushes: 304}); err != nil || got != want {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
	if got, err := operationsOf(system, unix.Mkdev(8, 0)); err == nil {
		t.Errorf("a kernel that counts no flushes: %+v", got)
	}
	if got, err := operationsOf(system, unix.Mkdev(0, 21)); err == nil {
		t.Errorf("a file system without a disk: %+v", got)
	}
}
