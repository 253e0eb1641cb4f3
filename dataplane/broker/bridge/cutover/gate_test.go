package cutover

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren/dataplane/door"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

func TestGateThroughAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var record atomic.Pointer[state.Parameter]
		g := New(func(string) *state.Parameter { return record.Load() })
		set := func(version uint64, here bool, phase parameter.Phase) {
			record.Store(&state.Parameter{Version: version, Value: parameter.Adoption{URIs: []string{"amqp://old"}, Here: here, Phase: phase}.JSON()})
			g.Follow()
		}
		set(1, false, parameter.Settled)
		passed, _ := g.Admit(t.Context(), "/")
		set(2, false, parameter.Preparing)
		if len(passed.ProxyDialers) != 1 || passed.Revoked.Err() != nil || !g.HasApplied("/", 2) {
			t.Fatal("a client is not passed through in peace while a move is prepared")
		}
		if g.HasApplied("/", 3) {
			t.Fatal("the gate obeys a version that it has not seen")
		}
		set(3, false, parameter.Cutting)
		if passed.Revoked.Err() == nil || g.HasApplied("/", 3) {
			t.Fatal("a cut does not wait for a client")
		}
		admitted := make(chan door.Ticket, 1)
		go func() { ticket, _ := g.Admit(t.Context(), "/"); admitted <- ticket }()
		passed.Return()
		synctest.Wait()
		if len(admitted) > 0 || !g.HasApplied("/", 3) {
			t.Fatal("a client gets in during a cut, or holds it up by waiting")
		}
		set(4, true, parameter.Settled)
		served := <-admitted
		record.Store(nil)
		g.Follow()
		if len(served.ProxyDialers) > 0 || served.Revoked.Err() != nil {
			t.Fatal("a client is not served here beyond the end of the adoption")
		}
		later, _ := g.Admit(t.Context(), "/")
		later.Return()
		if !passed.Adopted || !served.Adopted || later.Adopted {
			t.Error("tickets do not say whether the virtual host is being adopted")
		}
		served.Return()
		if len(g.vhosts) > 0 {
			t.Error("the gate remembers a virtual host without clients")
		}
	})
}
