package membership

import (
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// A node that has moved is found wherever anybody says it is, and no address is tried more often because several say it.
func TestEveryAddressGetsItsTurn(t *testing.T) {
	three(t, func(t *testing.T, a, _, _ *node) {
		a.cfg.Peers = []config.Peer{{Node: "b", Address: "b:1"}, {Node: "b", Address: "b:2"}}
		a.frames[FrameAddress](link.PeerID{Node: "b"}, []byte("b:2"))
		tried := map[string]int{}
		for range 12 {
			a.Connect()
			tried[a.peers[0].Addr]++
		}
		if tried["b:1"] != 6 || tried["b:2"] != 6 {
			t.Errorf("tried %v", tried)
		}
		a.linked["b"] = true
		for range 2 {
			if got := a.Address("b"); got != "b:2" {
				t.Errorf("a linked node is taken to be at %s, not where it says", got)
			}
		}
	})
}

// The failure detector and the start look up addresses, too. That does not make the links skip one.
func TestLookingUpTakesNoTurn(t *testing.T) {
	three(t, func(t *testing.T, a, _, _ *node) {
		a.cfg.Peers = []config.Peer{{Node: "b", Address: "b:2"}}
		tried := map[string]bool{}
		for range 6 {
			a.Address("c")
			a.Connect()
			tried[a.peers[0].Addr] = true
		}
		if len(tried) != 2 {
			t.Errorf("tried only %v", tried)
		}
	})
}

// Raft asks for the address that a node has told. For one that enters anew, that is the address it enters with.
func TestEnteringReplacesAnOldAddress(t *testing.T) {
	three(t, func(t *testing.T, a, _, c *node) {
		a.frames[FrameAddress](link.PeerID{Node: "c"}, []byte("old:1"))
		if _, err := c.Enter(t.Context(), member("a", "a:1").Peer); err != nil || a.AnnouncedAddress("c") != "c:1" {
			t.Errorf("c is at %s, %v", a.AnnouncedAddress("c"), err)
		}
	})
}

// The incarnations of the others reach the disk, so that a restored backup is found out after a restart of the whole cluster, too.
func TestIncarnationsReachTheDisk(t *testing.T) {
	three(t, func(t *testing.T, a, _, _ *node) {
		a.CaughtUp()
		a.Must(&state.NodeUp{Node: "c", Incarnation: 77, Versions: state.Versions{Features: state.SupportedFeatures()}})
		a.storeMembers()
		a.Metadata = brokertest.NewMetadata(t)
		if got := a.newestIncarnationOf("c"); got != 77 {
			t.Errorf("without the metadata it knows incarnation %d", got)
		}
	})
}
