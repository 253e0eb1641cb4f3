package config

import (
	"testing"

	"warren/integration/repository/recorded"
)

func TestReleasedKeys(t *testing.T) {
	var names []string
	for _, k := range keys() {
		names = append(names, k.name)
	}
	recorded.OnlyGrows(t, "testdata/released.txt", names)
}
