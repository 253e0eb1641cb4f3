package store

import (
	"bytes"
	"runtime"
	"testing"
	"testing/synctest"
	"weak"
)

// A queue that is read no further must not keep its last message in memory.
func TestReaderLetsGoOfALargeMessage(t *testing.T) {
	onSmallDisk(t, func(t *testing.T, r *rig) {
		q, _ := r.open(1)
		want := testEntry(1, 5<<20)
		want.Message.Persistent = false
		if _, err := q.Append(want); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // it is paged out
		read := func() weak.Pointer[byte] {
			e, ok, err := q.Get(1)
			if !ok || err != nil || !bytes.Equal(e.Message.Body, want.Message.Body) {
				t.Fatalf("the message is not read whole: %t, %v", ok, err)
			}
			return weak.Make(&e.Message.Body[0])
		}
		for range 2 {
			read()
			body := read()
			runtime.GC()
			if body.Value() != nil {
				t.Fatal("the body stays in memory")
			}
		}
		runtime.KeepAlive(q)
	})
}
