//go:build ci

package simulation

import "testing"

func TestShovelsOfEveryPastSkipNothing(t *testing.T) {
	for past := range pasts {
		for _, source := range []string{"stream", "exchange"} {
			for _, defined := range []string{"never", "before", "in between"} {
				restoreLagging(t, past, source, defined)
			}
		}
	}
}
