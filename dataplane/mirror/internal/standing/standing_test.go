package standing

import "testing"

// The test visits every state that any order of transitions reaches from any opened store.
func TestOnlyFollowingRestoresTrust(t *testing.T) {
	transitions := map[string]func(*Standing){
		"Follow": (*Standing).Follow, "AwaitBaseline": (*Standing).AwaitBaseline, "Detach": (*Standing).Detach, "Damage": (*Standing).Damage,
		"WriteOff": (*Standing).WriteOff, "Disown": (*Standing).Disown, "StandForReserve": (*Standing).StandForReserve,
	}
	var open []Standing
	for bits := range 8 {
		disk := Disk{Damaged: bits&1 != 0, Unnamed: bits&2 != 0, Outdated: bits&4 != 0}
		if s := Open(disk); s.Trusted() != (bits == 0) || s.NamesItsHoles() == disk.Unnamed || s.Follows() {
			t.Errorf("%+v opens as %+v", disk, s)
		}
		open = append(open, Open(disk))
	}
	for seen := map[Standing]bool{}; len(open) > 0; open = open[1:] {
		from := open[0]
		if seen[from] {
			continue
		}
		seen[from] = true
		if from.Follows() && (!from.NamesItsHoles() || from.Extent() != Current) {
			t.Errorf("a copy follows as %v and %v", from.Content(), from.Extent())
		}
		for name, transition := range transitions {
			to := from
			transition(&to)
			open = append(open, to)
			counted := name == "WriteOff" && from.Content() == Holed
			gainsTrust := to.Trusted() && !from.Trusted() && !counted
			gainsNames := to.NamesItsHoles() && !from.NamesItsHoles()
			if name != "Follow" && (gainsTrust || gainsNames) {
				t.Errorf("%s leads from %+v to %+v", name, from, to)
			}
		}
	}
}
