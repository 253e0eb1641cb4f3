package tasks

import (
	"sync/atomic"
	"testing"
)

func TestWaitEndsTheGroup(t *testing.T) {
	var g Group
	var ran atomic.Int32
	release := make(chan struct{})
	for range 10 {
		g.Go(func() {
			<-release
			g.Go(func() { ran.Add(1) }) // one that is started by another
			ran.Add(1)
		})
	}
	close(release)
	g.Wait()
	before := ran.Load()
	if before < 10 {
		t.Errorf("Wait returned when %d of 10 had ended", before)
	}
	g.Go(func() { ran.Add(1) })
	g.Wait()
	if now := ran.Load(); now != before {
		t.Error("a task began after Wait")
	}
}
