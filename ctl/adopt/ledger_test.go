package adopt

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
)

func TestAccountExplainsMessagesThatExpired(t *testing.T) {
	l := newLedger()
	for name, moved := range map[string]int{"brief": 2, "whole": 11} {
		l.counted(name, 11)
		l.moved(name, moved)
		l.counted(name, 0)
	}
	var account admin.NodeAdoption
	l.Answer(admin.AdoptionVersion{Account: true}, &account)
	if len(account.Notes) != 1 || !strings.HasSuffix(account.Notes[0], ": brief (9)") {
		t.Errorf("notes: %q", account.Notes)
	}
}

func TestOwnQueueThatAwaitsACopyIsInTheAccount(t *testing.T) {
	l := newLedger()
	l.update("amq.delayed.x", func(t *tally) { t.awaitsCopy = true })
	var out admin.NodeAdoption
	l.Answer(admin.AdoptionVersion{Account: true}, &out)
	if len(out.Queues) != 1 || out.Queues[0].Problem != bridge.ErrAwaitsCopy.Error() {
		t.Errorf("the account has %+v", out.Queues)
	}
}
