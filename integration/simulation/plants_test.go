package simulation

import (
	"path/filepath"
	"testing"

	"warren/integration/simulation/overlay"
)

func readPlants(t *testing.T) (root string, plants []overlay.Plant) {
	root, err := filepath.Abs(fromRoot("."))
	must(t, err)
	plants, err = overlay.Plants(root)
	must(t, err)
	return root, plants
}

// Playing the faults takes too long for every change, but a change must not leave one of them behind.
func TestPlantsFitTheCode(t *testing.T) {
	_, plants := readPlants(t)
	must(t, overlay.Files{}.Plant(plants))
}
