package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Activity is how often processes have called the kernel to write and to read, and how often their threads have left a processor.
type Activity struct{ Writes, Reads, Switches uint64 }

// ActivityOf adds up that of processes. Threads that have ended are missing from Switches. Error: a process is gone, or the kernel does
// not count.
func ActivityOf(pids []int) (sum Activity, err error) {
	for _, pid := range pids {
		dir := "/proc/" + strconv.Itoa(pid)
		if err := addCounters(dir+"/io", map[string]*uint64{"syscw": &sum.Writes, "syscr": &sum.Reads}); err != nil {
			return sum, err
		}
		threads, _ := filepath.Glob(dir + "/task/*/status") // the pattern is well formed
		switches := map[string]*uint64{"voluntary_ctxt_switches": &sum.Switches, "nonvoluntary_ctxt_switches": &sum.Switches}
		for _, status := range threads {
			if err := addCounters(status, switches); err != nil && !errors.Is(err, os.ErrNotExist) {
				return sum, err
			}
		}
	}
	return sum, nil
}

// addCounters reads a file of lines "name: number", which must have all the names.
func addCounters(path string, counters map[string]*uint64) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read a process's counters: %w", err)
	}
	found := 0
	for line := range strings.Lines(string(b)) {
		name, value, _ := strings.Cut(line, ":")
		if counter := counters[name]; counter != nil {
			n, err := strconv.ParseUint(strings.TrimSpace(value), 10, 64)
			if err != nil {
				return fmt.Errorf("read %s in %s: %w", name, path, err)
			}
			*counter, found = *counter+n, found+1
		}
	}
	if found < len(counters) {
		return fmt.Errorf("%s lacks %d of its counters", path, len(counters)-found)
	}
	return nil
}
