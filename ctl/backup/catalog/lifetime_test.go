package catalog

import "testing"

func TestOnlyAShovelThatEndsByItselfRetires(t *testing.T) {
	for settings, want := range map[string]bool{
		`"src-queue":"q"`: false,
		`"src-queue":"q","src-delete-after":"never"`:        false,
		`"src-queue":"delete-after-reading"`:                false,
		`"src-queue":"q","src-delete-after":"queue-length"`: true,
		`"src-queue":"q","src-delete-after":5`:              true,
	} {
		if got := IsRemovedByTransfer(shovelIn(t, "/", settings)); got != want {
			t.Errorf("a shovel with %s retires: %v", settings, got)
		}
	}
}
