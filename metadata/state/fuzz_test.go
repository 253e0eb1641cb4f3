package state

import (
	"bytes"
	"testing"
)

// FuzzDecode: whatever stands in the log of another version, or of a damaged disk, is refused or read as a command that can be written
// again.
func FuzzDecode(f *testing.F) {
	for _, c := range commands() {
		data, err := Encode(c, Request{Session: 1, Seq: 2, Lowest: 1})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		cmd, req, skip, err := Decode(bytes.Clone(data))
		if err != nil || skip {
			return
		}
		if _, err := Encode(cmd, req); err != nil {
			t.Errorf("%T was read and cannot be written: %v", cmd, err)
		}
	})
}

// FuzzApply: no command that can be read ends a node, and a node that starts from a snapshot gets the same state by it as one that ran on.
func FuzzApply(f *testing.F) {
	log, m := history(f, 1, 60)
	for _, data := range log {
		f.Add(data)
	}
	snapshot := m.snapshot()
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, _, _, err := Decode(data); err != nil {
			return
		}
		loaded, err := Load(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		ran, restarted := &machine{t: t, s: New()}, &machine{t: t, s: loaded}
		for i, entry := range log {
			ran.s.Apply(uint64(i+1), entry)
		}
		ran.s.Apply(m.index+1, data)
		restarted.s.Apply(m.index+1, data)
		if !bytes.Equal(ran.snapshot(), restarted.snapshot()) {
			t.Error("the states differ")
		}
	})
}
