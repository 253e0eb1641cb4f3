package doctor

import (
	"strings"
	"testing"

	"warren/metadata/policy"
)

func TestOnlyMissingNodesAreToBeStarted(t *testing.T) {
	all, err := policy.Parse(`{"ha-mode":"all"}`, false)
	if err != nil {
		t.Fatal(err)
	}
	slow := healthy()
	slow.Outlook.Queues[0].Members[2].Synchronised = false
	for want, facts := range map[string]Facts{"All nodes run.": slow, "Start the missing nodes.": without(2)} {
		facts.Outlook.Queues[0].Effective = all
		cure := ""
		for _, f := range Examine(facts).Findings {
			if f.Kind == "queues_short_of_copies" {
				cure = f.Cure
			}
		}
		if !strings.HasPrefix(cure, want) {
			t.Errorf("the cure is %q, want %q", cure, want)
		}
	}
}
