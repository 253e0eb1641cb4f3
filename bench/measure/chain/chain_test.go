package chain

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// Three nodes pass messages on: all of them have what was acknowledged, and end when the load does.
func TestChain(t *testing.T) {
	dir, next := t.TempDir(), ""
	files := []string{filepath.Join(dir, "3"), filepath.Join(dir, "2"), filepath.Join(dir, "1")}
	var nodes sync.WaitGroup
	for _, file := range files {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		log, err := CreateLog(file, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		after := next
		nodes.Go(func() {
			if err := Serve(ln, after, log); err != nil {
				t.Errorf("node with log %s: %v", file, err)
			}
		})
		next = ln.Addr().String()
	}
	l, err := Begin(next, 100, 10, 5000)
	if err != nil {
		t.Fatal(err)
	}
	acked, took := uint64(0), uint64(0)
	for deadline := time.Now().Add(30 * time.Second); acked < 100; time.Sleep(time.Millisecond) {
		n, latency, err := l.Cut()
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("%d messages were acknowledged: %v", n, err)
		}
		acked, took = n, took+latency.Count()
	}
	if took != acked {
		t.Errorf("%d messages were acknowledged, %d have a latency", acked, took)
	}
	for _, file := range files {
		log, err := os.ReadFile(file)
		if n := bytes.Count(log, []byte{filler}); err != nil || n < int(acked)*100 {
			t.Errorf("%s: %d bytes, %v; %d messages were acknowledged", file, n, err, acked)
		}
	}
	l.Close()
	nodes.Wait()
}
