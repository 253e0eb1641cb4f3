package bigcopy

import (
	"bytes"
	"crypto/rand"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestAppend(t *testing.T) {
	all := make([]byte, 3*ChunkSize+7)
	rand.Read(all)
	for _, size := range []int{0, 9, ChunkSize, ChunkSize + 1, len(all)} {
		for _, cut := range []int{0, size / 2, size} {
			for _, room := range []int{cut, size} {
				got := Append(append(make([]byte, 0, room), all[:cut]...), all[cut:size])
				if !bytes.Equal(got, all[:size]) || room == size && cap(got) != room {
					t.Errorf("%d bytes behind %d, with room for %d: wrong bytes, or moved without need", size-cut, cut, room)
				}
			}
		}
	}
}

//go:norace
//go:noinline
func halfCopied(b []byte) bool { return b[0] != b[len(b)-1] }

// With one processor, a copy is seen half done only if it was interrupted.
func TestAppendIsInterrupted(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	from, to := make([]byte, 16*ChunkSize), make([]byte, 16*ChunkSize)
	var done atomic.Bool
	var copier sync.WaitGroup
	defer copier.Wait()
	defer done.Store(true)
	copier.Go(func() {
		for !done.Load() {
			from[0]++
			from[len(from)-1]++
			Append(to[:0], from)
		}
	})
	for began := time.Now(); !halfCopied(to); runtime.Gosched() {
		if time.Since(began) > time.Minute {
			t.Fatal("no copy was interrupted")
		}
	}
}

func TestRoom(t *testing.T) {
	for total := int64(1); total < 1<<30; total = total*3 + 1 {
		sum := int64(0)
		for have := int64(0); have < total; sum += have {
			need := have + 1
			have = NextBufferSize(need, total)
			if have < need || have > min(total, 8*need) {
				t.Fatalf("Room(%d, %d) = %d", need, total, have)
			}
		}
		if sum > total+total/7+10 {
			t.Errorf("the buffers for %d bytes take %d", total, sum)
		}
	}
}
