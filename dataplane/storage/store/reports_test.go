package store

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
)

// Operators search their logs for the lines that docs/reference/rules/failures.md quotes.
func TestDamageIsLoggedInTheDocumentedWords(t *testing.T) {
	const segment = "data/queues/1/0000000002.segment"
	for _, tc := range []struct {
		line, file string
		harm       func(r *rig, file string) error
	}{
		{"a journal file is missing", firstJournal, func(r *rig, file string) error { return r.fs.Remove(file) }},
		{"a journal file is damaged from ", firstJournal, func(r *rig, file string) error { r.flip(file, 1, 1, 4); return nil }},
		{"a journal file was replaced by a different file", firstJournal, replaceByForeignFile},
		{"a segment file is missing", segment, func(r *rig, file string) error { return r.fs.Remove(file) }},
		{"a segment file is damaged from ", segment, func(r *rig, file string) error { return r.fs.FlipBit(file, 700, 5) }},
	} {
		var r *rig
		if tc.file == segment {
			r = segmented(t)
		} else {
			r = withTenMessages(t)
		}
		r.stop()
		if err := tc.harm(r, tc.file); err != nil {
			t.Fatal(err)
		}
		r.start()
		for _, want := range []string{tc.line, "copy of a queue is damaged"} {
			if !strings.Contains(r.log.String(), `level=ERROR msg="`+want) {
				t.Errorf("the log lacks the error %q:\n%s", want, r.log)
			}
		}
		if moved := len(r.files("data/aside")) > 0; strings.Contains(tc.line, "replaced") && !moved {
			t.Error("the foreign file was not set aside")
		}
	}
}

func withTenMessages(t *testing.T) *rig {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 10, 40)
	return r
}

func replaceByForeignFile(r *rig, file string) error {
	other := withTenMessages(r.t)
	other.stop()
	content, err := vfs.ReadFile(other.fs, file)
	return errors.Join(err, r.fs.Remove(file), vfs.WriteFile(r.fs, file, content))
}

func TestUnreadableMessageIsLogged(t *testing.T) {
	r := withTenMessages(t)
	r.restart()
	q, _ := r.open(1)
	r.flip(firstJournal, 1, 1, 4)
	if _, _, err := q.Get(4); err == nil || !strings.Contains(r.log.String(), `level=ERROR msg="message has become unreadable" queue=1 position=4`) {
		t.Errorf("get: %v; log: %s", err, r.log)
	}
}

func TestSetAsideMessagesStayForSevenDays(t *testing.T) {
	const day = 24 * time.Hour
	for name, pass := range map[string]func(r *rig, d time.Duration){
		"running": func(_ *rig, d time.Duration) { time.Sleep(d); synctest.Wait() },
		"stopped": func(r *rig, d time.Duration) { r.stop(); time.Sleep(d); r.start() },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := withTenMessages(t)
			r.restart()
			if _, err := r.s.SetAside(1); err != nil {
				t.Fatal(err)
			}
			pass(r, 7*day-time.Minute)
			sets, err := r.s.QuarantineSets()
			if err != nil || len(sets) != 1 || sets[0].Messages != 10 {
				t.Fatalf("%s, before seven days are over: %+v, %v", name, sets, err)
			}
			if name == "running" {
				reading := r.aside(sets[0].Name)
				pass(r, 2*day)
				if len(r.files("data/aside")) != 1 {
					t.Error("a set was deleted while it was being read")
				}
				if err := reading.Close(); err != nil {
					t.Fatal(err)
				}
			}
			pass(r, day)
			if len(r.files("data/aside")) > 0 {
				t.Errorf("%s, after seven days: %v is left", name, r.files("data/aside"))
			}
		})
	}
}

func TestScrubberReadsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newRig(t, Options{}), time.Now()
		if err := errors.Join(vfs.WriteFile(r.fs, "large", make([]byte, 2<<20)), r.s.fetch("large")); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < time.Second/4 {
			t.Errorf("2 MiB were read in %v, which is faster than 8 MiB/s", took)
		}
	})
}
