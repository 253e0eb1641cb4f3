package state

import (
	"encoding/json"
	"fmt"
)

// A standby cluster at another site can take over from this one. The two must never serve clients at the same time, or their queues would
// diverge. So a cluster is sealed while it takes over or hands over, and after it was replaced. Its nodes then admit no clients.

const numSwapSeal = 190

// SealParameter is the global parameter that holds the Seal. Its prefix keeps it out of exports and backups.
const SealParameter = "warren_backup_seal"

// Seal keeps a cluster from serving clients while another site serves them, or is about to (standby.md, The seal). The zero value means
// that the cluster is not sealed.
type Seal struct {
	Role string `json:"role" msgpack:"r"`
	// Standby is the ID of the directory of backups from which the take-over that has set the seal fills its cluster.
	Standby string `json:"standby" msgpack:"s"`
	// Partner is the ID of the other cluster, and PartnerNode one of its nodes.
	Partner     string `json:"partner" msgpack:"p"`
	PartnerNode string `json:"partner_node" msgpack:"n"`
}

// The roles of a sealed cluster: it is taking over from its partner, is handing over to it, or has been replaced by it.
const (
	SealFilling    = "filling"
	SealLeaving    = "leaving"
	SealSuperseded = "superseded"
)

// IsSet reports whether the cluster is sealed.
func (s Seal) IsSet() bool { return s != Seal{} }

// Reason returns a clause for operators that says why the cluster is sealed.
func (s Seal) Reason() string {
	switch s.Role {
	case SealFilling:
		return fmt.Sprintf("it is taking over from the cluster of %s", s.PartnerNode)
	case SealLeaving:
		return fmt.Sprintf("it is handing over to the cluster of %s", s.PartnerNode)
	}
	return fmt.Sprintf("the cluster of %s has taken over", s.PartnerNode)
}

// SwapSeal (FeatureRelease5) is a compare-and-swap of the seal from Was to Now; a zero Seal stands for none. It changes nothing if the seal
// is Now already, and is refused with CodeStale if the seal is neither.
type SwapSeal struct {
	Was Seal `msgpack:"w"`
	Now Seal `msgpack:"n"`
}

func (*SwapSeal) number() uint16 { return numSwapSeal }

// Seal is the cluster's seal.
func (s *State) Seal() (seal Seal) {
	g, ok := tableGet(&s.globals, SealParameter)
	if !ok || !s.hasSeals() || json.Unmarshal([]byte(g.Value), &seal) != nil {
		return Seal{}
	}
	return seal
}

func (s *State) swapSeal(c *SwapSeal) Result {
	switch now := s.Seal(); {
	case now == c.Now:
		return Result{}
	case now != c.Was:
		return staleError(KindParameter, "", SealParameter, "somebody else has changed the seal")
	case c.Now.IsSet():
		value, _ := json.Marshal(c.Now) // marshalling strings cannot fail
		tablePut(&s.globals, SealParameter, &Global{Name: SealParameter, Value: string(value)})
	default:
		tableDel(&s.globals, SealParameter)
	}
	// Consumers that a seal has disconnected did not leave by choice, so their auto-delete queues must wait for them.
	for _, was := range largeAll(&s.queues) {
		if was.HadConsumers && was.Durable {
			q := was.clone()
			q.HadConsumers = false
			s.putQueue(q)
		}
	}
	s.changes = append(s.changes, Change{Kind: GlobalsChanged})
	return Result{}
}
