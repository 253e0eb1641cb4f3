package simulation

import "testing"

func TestLettersMayRepeatOnlyAfterAHalfSynchronisedReserve(t *testing.T) {
	const (
		follows  = `msg="this node's copy follows the master" node=n2 queue=kept vhost=/ epoch=6 view=279 messages_missing=0` + "\n"
		inSync   = `msg="mirror is synchronised" node=n1 queue=kept vhost=/ epoch=6 view=280 peer=n2` + "\n"
		promoted = `msg="this node's copy is promoted" node=n2 queue=kept vhost=/ epoch=7 was=n1 reason=`
		recovers = promoted + `"the queue was down, and this copy is complete"` + "\n"
	)
	before := &Topology{Queues: []Queue{{Name: "keeping", Members: 3, Letters: []string{"kept"}}, {Name: "kept", Members: 3}}}
	for log, want := range map[string]bool{
		follows + recovers:                                 true,
		follows + inSync + recovers:                        false,
		follows + promoted + `"the master's node is down"`: false,
	} {
		if got := before.After(log).queue("kept").Repeats; got != want || before.queue("kept").Repeats {
			t.Errorf("repeats are allowed: %t, want %t, after\n%s", got, want, log)
		}
	}
}
