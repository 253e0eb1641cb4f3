package locate

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Process identifies a process by its PID and its start time, because PIDs are reused. Start is in the system's own unit. It
// is 0 if the system does not report it, and then only the PID counts.
type Process struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start,omitempty"`
}

// Self returns the calling process.
func Self() Process {
	pid := os.Getpid()
	start, _, _ := readProcStat(pid)
	return Process{PID: pid, Start: start}
}

// ProcessOf returns the process that has the PID now. It fails with os.ErrProcessDone if there is none.
func ProcessOf(pid int) (Process, error) {
	start, _, err := readProcStat(pid)
	if err != nil && !exists(pid) {
		return Process{}, fmt.Errorf("process %d: %w", pid, os.ErrProcessDone)
	}
	return Process{PID: pid, Start: start}, nil
}

// Alive reports whether the process runs. A stopped process counts as running, and a zombie does not.
func (p Process) Alive() bool {
	if p.PID <= 0 || !exists(p.PID) {
		return false
	}
	start, ended, err := readProcStat(p.PID)
	if err != nil { // without /proc, the PID alone must do
		return !errors.Is(err, os.ErrNotExist) || !hasProc()
	}
	return !ended && (p.Start == 0 || p.Start == start)
}

// Signal sends a signal to this process, and never to a later one with the same number. Error: os.ErrProcessDone.
func (p Process) Signal(sig syscall.Signal) error {
	if !p.Alive() {
		return fmt.Errorf("signal process %d: %w", p.PID, os.ErrProcessDone)
	}
	if err := syscall.Kill(p.PID, sig); err != nil {
		if errors.Is(err, syscall.ESRCH) {
			err = os.ErrProcessDone
		}
		return fmt.Errorf("signal process %d: %w", p.PID, err)
	}
	return nil
}

func exists(pid int) bool {
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}

func hasProc() bool {
	_, err := os.Stat("/proc/self/stat")
	return err == nil
}
