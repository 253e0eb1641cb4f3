//go:build ci

package broker

import (
	"strings"
	"testing"
)

func TestShovel10HoldsLargeMessagesInItsWindow(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c, large := n[0].client().declare("q", nil).declare("from", nil), strings.Repeat("x", 33<<20)
		c.publish("from", large, "small")
		n[0].do(n[0].checkedShovel(from10 + to10))
		if string(c.take("q").Body) != large || string(c.take("q").Body) != "small" {
			t.Error("the messages have changed")
		}
	})
}
