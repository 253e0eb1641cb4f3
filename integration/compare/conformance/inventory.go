package conformance

import (
	_ "embed"
	"strings"
)

//go:embed testdata/inventory.txt
var inventory string

// Inventory returns the entries of one kind, such as "command", of all that RabbitMQ 3.13.7 takes as input.
func Inventory(kind string) (entries []string) {
	for line := range strings.Lines(inventory) {
		if entry, ok := strings.CutPrefix(strings.TrimSpace(line), kind+" "); ok {
			entries = append(entries, entry)
		}
	}
	return entries
}
