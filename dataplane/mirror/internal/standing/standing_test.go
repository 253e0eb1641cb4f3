package standing

import "testing"

// The test visits every state that any order of transitions reaches from any opened store.
func TestOnlyFollowingRestoresTrust(t *testing.T) {
	transitions := map[string]func(*State){
		"Follow": (*State).Follow, "AwaitBaseline": (*State).AwaitBaseline, "Detach": (*State).Detach, "Damage": (*State).MarkDamaged,
		"WriteOff": (*State).WriteOff, "Disown": (*State).MarkForeign, "StandForReserve": (*State).AcceptAsReserve,
	}
	var open []State
	for bits := range 8 {
		disk := Disk{Damaged: bits&1 != 0, UnknownPositions: bits&2 != 0, Outdated: bits&4 != 0}
		if s := Open(disk); s.IsTrusted() != (bits == 0) || s.KnowsAllGaps() == disk.UnknownPositions || s.IsFollowing() {
			t.Errorf("%+v opens as %+v", disk, s)
		}
		open = append(open, Open(disk))
	}
	for seen := map[State]bool{}; len(open) > 0; open = open[1:] {
		from := open[0]
		if seen[from] {
			continue
		}
		seen[from] = true
		if from.IsFollowing() && (!from.KnowsAllGaps() || from.Extent() != Current) {
			t.Errorf("a copy follows as %v and %v", from.Content(), from.Extent())
		}
		for name, transition := range transitions {
			to := from
			transition(&to)
			open = append(open, to)
			counted := name == "WriteOff" && from.Content() == KnownGaps
			gainsTrust := to.IsTrusted() && !from.IsTrusted() && !counted
			gainsNames := to.KnowsAllGaps() && !from.KnowsAllGaps()
			if name != "Follow" && (gainsTrust || gainsNames) {
				t.Errorf("%s leads from %+v to %+v", name, from, to)
			}
		}
	}
}
