// Command write generates the simulation's overlay in bin/overlay, and prints the flag for "go test". It runs in the
// module's root. If PLANTED names a fault, the planted faults are part of the overlay.
package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"warren/integration/simulation/overlay"
)

func main() {
	flag, err := write(os.Getenv("PLANTED"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(flag)
}

func write(planted string) (flag string, err error) {
	root, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	dir := filepath.Join(root, "bin", "overlay")
	files, err := overlay.Replayable(cmp.Or(os.Getenv("GO"), "go"), root, dir)
	if err != nil {
		fmt.Fprintf(os.Stderr, "With this Go, a seed will not give the same history twice: %v\n", err)
		files = overlay.Files{}
	}
	if planted == "" {
		return files.Write(dir)
	}
	plants, err := overlay.Plants(root)
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(plants, func(p overlay.Plant) bool { return p.Name == planted }) {
		return "", fmt.Errorf("no fault in integration/simulation/testdata/planted.txt is named %q", planted)
	}
	if err := files.Plant(plants); err != nil {
		return "", err
	}
	return files.Write(dir + "-planted")
}
