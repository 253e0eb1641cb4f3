package memory

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeListingsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(4 << 20)
		collect := func(l *Listing, kib int) (err error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for ; kib > 0 && err == nil; kib-- {
				err = l.Add(ctx, 1<<10)
			}
			return err
		}
		first, second := &Listing{Pool: p}, &Listing{Pool: p}
		if err := collect(first, 6<<10); err != nil || p.Used() != 6<<20 {
			t.Fatalf("the first holds %d bytes: %v", p.Used(), err)
		}
		if err := collect(second, 1<<10); err != nil {
			t.Fatalf("a small listing waits: %v", err)
		}
		if collect(second, 1) == nil {
			t.Fatal("two large listings run at once")
		}
		first.Release()
		if err := collect(second, 1); err != nil {
			t.Fatal(err)
		}
		second.Release()
		if p.Used() != 0 {
			t.Errorf("%d bytes stay", p.Used())
		}
	})
}
