//go:build soak

package life

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// record is a test whose log also goes to a directory, line by line. In the end it prints the figures, and the findings once more.
type record struct {
	testing.TB
	dir               string
	timeline, samples *os.File

	mu                sync.Mutex
	figures, findings []string
}

func newRecord(t testing.TB, dir string) *record {
	r := &record{TB: t, dir: dir}
	if !filepath.IsAbs(dir) {
		t.Fatalf("the directory of the records must be an absolute path, and is %s", dir)
	}
	r.must(os.MkdirAll(dir, 0o755))
	r.timeline, r.samples = r.create("timeline.txt"), r.create("samples.tsv")
	r.write(r.samples, "time\tnode\tmeasure\tvalue")
	result := r.create("result.txt")
	t.Cleanup(func() {
		text := strings.Join(slices.Concat(r.figures, []string{fmt.Sprint("findings: ", len(r.findings))}, r.findings), "\n")
		r.write(result, text)
		t.Logf("the records are in %s\n%s", dir, text)
	})
	return r
}

// must ends the test at an error of its own tools.
func (r *record) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("%v", err)
	}
}

func (r *record) create(name string) *os.File {
	f, err := os.Create(filepath.Join(r.dir, name))
	r.must(err)
	r.Cleanup(func() { _ = f.Close() }) // each write was checked
	return f
}

func (r *record) write(f *os.File, line string) {
	if _, err := fmt.Fprintln(f, line); err != nil {
		r.TB.Error(err)
	}
}

func now() string { return time.Now().Format("15:04:05.000") }

// Logf adds a line to the timeline.
func (r *record) Logf(format string, args ...any) {
	r.Helper()
	line := now() + " " + fmt.Sprintf(format, args...)
	r.Log(line)
	r.write(r.timeline, line)
}

// Errorf adds a finding.
func (r *record) Errorf(format string, args ...any) {
	r.Helper()
	r.Logf("FINDING: "+format, args...)
	r.Fail()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.findings = append(r.findings, now()+" "+fmt.Sprintf(format, args...))
}

// Fatalf adds the last finding.
func (r *record) Fatalf(format string, args ...any) {
	r.Helper()
	r.Errorf(format, args...)
	r.FailNow()
}

// figure adds a line to the result.
func (r *record) figure(format string, args ...any) {
	r.Helper()
	r.Logf(format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.figures = append(r.figures, fmt.Sprintf(format, args...))
}
