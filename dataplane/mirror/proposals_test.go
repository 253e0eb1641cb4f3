package mirror

import (
	"reflect"
	"testing"

	"warren/metadata/state"
)

// wantRepeated fails unless the copy makes a proposal once while it is under way, and once more after it has failed.
func wantRepeated[C state.Command](g *rig) {
	g.t.Helper()
	g.flush()
	var made []state.Command
	for _, c := range g.proposed {
		if _, is := c.(C); is {
			made = append(made, c)
		}
	}
	if len(made) != 1 {
		g.t.Fatalf("the copy has proposed %+v", made)
	}
	g.proposed = nil
	g.must(g.rep.ProposalFailed(made[0]))
	g.flush()
	g.flush()
	if len(g.proposed) != 1 || reflect.TypeOf(g.proposed[0]) != reflect.TypeOf(made[0]) {
		g.t.Errorf("after the failure of %T, the copy proposes %+v", made[0], g.proposed)
	}
}

func TestMasterRepeatsThatAMirrorIsSynchronised(t *testing.T) {
	g := newPair(t, 0, SyncPolicy{}, nil).a
	g.progress(g.number, g.number)
	wantRepeated[*state.MirrorSynchronised](g)
}

func TestMirrorRepeatsTheReportOfItsDamage(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.meetDamage(2)
	wantRepeated[*state.MirrorUnsynchronised](g)
}
