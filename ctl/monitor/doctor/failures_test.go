package doctor

import (
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/mirror"
)

func TestUnconfirmedEndIsANoteForThoseWhoSeeItsVHost(t *testing.T) {
	sets := []admin.QuarantineSet{{Name: "1-queue-7", VHost: "shop", Queue: "q", Messages: 222, Reason: mirror.WhyUnconfirmed}}
	for _, limited := range []bool{false, true} {
		e := &examination{Facts: Facts{Limited: limited, Reports: map[string]admin.NodeReport{"a": {Quarantine: sets}}}}
		e.checkUnconfirmed()
		told := len(e.found) == 1 && e.found[0].Severity == admin.SeverityNote && e.found[0].Command == "rabbitmqctl -n a salvage 1-queue-7"
		if told == limited {
			t.Errorf("limited %t: the findings are %+v", limited, e.found)
		}
	}
}
