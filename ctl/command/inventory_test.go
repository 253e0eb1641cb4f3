package command

import (
	"slices"
	"strings"
	"testing"

	"warren/integration/compare/conformance"
)

// TestInventory: the tools know each command, option and column of RabbitMQ's, if only to refuse it with a reason.
func TestInventory(t *testing.T) {
	entries := conformance.Inventory("command")
	if len(entries) < 200 {
		t.Fatalf("only %d commands", len(entries))
	}
	for _, entry := range entries {
		words := strings.Fields(entry)
		cmd := newTool(words[0], words[0]).find(words[1])
		if cmd == nil {
			t.Errorf("%s %s has no fate", words[0], words[1])
			continue
		}
		for _, word := range words[2:] {
			known := true
			if strings.HasPrefix(word, "--") {
				_, _, known = find(slices.Concat(generalFlags(), cmd.flags), word)
			} else if cmd.check != nil {
				known = cmd.check(&call{parsedArgs: parsedArgs{args: []string{word}}}) == nil
			}
			if !known {
				t.Errorf("%s %s %s has no fate", words[0], words[1], word)
			}
		}
	}
}
