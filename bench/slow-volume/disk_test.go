package main

import (
	"testing"
	"time"
)

func TestASecondOfRequestsTakesASecond(t *testing.T) {
	for bytes, requests := range map[int]int{4096: 500, 1 << 20: 60} {
		d, now := &disk{grade: grades["cheap"]}, time.Now()
		for range requests - 1 {
			d.answerAt(now, bytes)
		}
		if took := d.answerAt(now, bytes).Sub(now).Round(time.Millisecond); took != time.Second-credit+d.grade.latency {
			t.Errorf("the last of %d requests of %d bytes takes %v", requests, bytes, took)
		}
	}
}
