package proc

import (
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// CPU returns the CPU time, user and system, that a process has used. It fails if the process is gone.
func CPU(pid int) (time.Duration, error) {
	var used unix.Timespec
	// The first argument is Linux's ID for the clock of a process, as clock_getcpuclockid(3) makes it. /proc counts only in steps of 10 ms.
	if err := unix.ClockGettime(^int32(pid)<<3|2, &used); err != nil {
		return 0, fmt.Errorf("read the processor time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}

// RSS returns a process's resident memory in bytes. It fails if the process is gone.
func RSS(pid int) (uint64, error) {
	memory, err := read(pid, procfs.Proc.Statm)
	return memory.ResidentBytes(), err
}

// read returns the contents of one of a process's files in /proc.
func read[T any](pid int, file func(procfs.Proc) (T, error)) (contents T, _ error) {
	process, err := procfs.NewProc(pid)
	if err == nil {
		contents, err = file(process)
	}
	if err != nil {
		return contents, fmt.Errorf("read the counters of process %d: %w", pid, err)
	}
	return contents, nil
}

// Self is the CPU time of this process, exactly.
func Self() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0 // getrusage of oneself has no way to fail
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Usage is what processes used while they were watched.
type Usage struct {
	CPU     []time.Duration // of each process, in the order of Watch
	PeakRSS []uint64        // bytes, each process' own peak among the samples
	SumPeak uint64          // bytes, the peak of all of them together
}

// Total is the CPU time of all.
func (u Usage) Total() time.Duration {
	var sum time.Duration
	for _, c := range u.CPU {
		sum += c
	}
	return sum
}

// Watcher samples processes until Stop.
type Watcher struct {
	pids   []int
	before []time.Duration
	stop   chan struct{}
	done   sync.WaitGroup
	usage  Usage
}

// sampleEvery is how often memory is looked at.
const sampleEvery = 200 * time.Millisecond

// Watch starts measuring the CPU time and memory of some processes. It fails if a process is gone.
func Watch(pids []int) (*Watcher, error) {
	w := &Watcher{pids: pids, stop: make(chan struct{}), usage: Usage{PeakRSS: make([]uint64, len(pids))}}
	for _, pid := range pids {
		c, err := CPU(pid)
		if err != nil {
			return nil, err
		}
		w.before = append(w.before, c)
	}
	w.sample()
	w.done.Go(func() {
		tick := time.NewTicker(sampleEvery)
		defer tick.Stop()
		for {
			select {
			case <-w.stop:
				return
			case <-tick.C:
				w.sample()
			}
		}
	})
	return w, nil
}

func (w *Watcher) sample() {
	var sum uint64
	for i, pid := range w.pids {
		if m, err := RSS(pid); err == nil { // Stop reports a process that has died
			w.usage.PeakRSS[i] = max(w.usage.PeakRSS[i], m)
			sum += m
		}
	}
	w.usage.SumPeak = max(w.usage.SumPeak, sum)
}

// Stop ends the measurement, and returns the usage since Watch. It fails if a process is gone, because its CPU time is then unknown.
func (w *Watcher) Stop() (Usage, error) {
	close(w.stop)
	w.done.Wait()
	w.sample()
	for i, pid := range w.pids {
		c, err := CPU(pid)
		if err != nil {
			return w.usage, err
		}
		w.usage.CPU = append(w.usage.CPU, c-w.before[i])
	}
	return w.usage, nil
}
