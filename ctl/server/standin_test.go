package server

import (
	"slices"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

// withStandIn returns a queue whose mirror b is away, and for which c stands in. keys follow the policy's ha-params.
func withStandIn(t *testing.T, keys string) *state.Queue {
	m := brokertest.NewMetadata(t, "b", "c")
	m.SetPolicy("^q", `{"ha-mode":"exactly","ha-params":2`+keys+`}`)
	return m.StandIn(m.Declare("q", brokertest.Self, "b").ID)
}

func TestStartingNodeAwaitsOnlyCopiesThatAreFilledUnasked(t *testing.T) {
	for _, keys := range []string{"", `,"ha-sync-mode":"automatic"`} {
		if q := withStandIn(t, keys); !awaitsAutomaticSync(q, "b") || awaitsAutomaticSync(q, "c") {
			t.Errorf("with %q, the old mirror is awaited: %t, and the stand-in: %t", keys, awaitsAutomaticSync(q, "b"), awaitsAutomaticSync(q, "c"))
		}
	}
}

func TestStandInIsListedOnlyDuringASynchronisation(t *testing.T) {
	q := withStandIn(t, "")
	if nodes, _ := unsynchronisedMirrors(q, false); len(nodes) > 0 {
		t.Errorf("%v wait for a synchronisation", nodes)
	}
	if nodes, manual := unsynchronisedMirrors(q, true); !slices.Equal(nodes, []string{"c"}) || manual {
		t.Errorf("%v are being synchronised, and wait for an operator: %t", nodes, manual)
	}
}
