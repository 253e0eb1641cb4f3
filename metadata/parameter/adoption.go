package parameter

import (
	"encoding/json"
	"fmt"
)

// Phase is how far a virtual host is on its way from its home to the other cluster (adoption.md, Phases).
type Phase string

// Phases, in their order. After Cutting the other cluster is the home, and the phase is Settled.
const (
	Settled   Phase = "settled"
	Preparing Phase = "preparing"
	Copying   Phase = "copying"
	Cutting   Phase = "cutting"
)

// Adoption is the record of a virtual host that is being taken over from another cluster. Check does not know its component: only the nodes
// write it.
type Adoption struct {
	// URIs and Management are the old cluster's nodes, for AMQP and HTTP. They hold passwords.
	URIs       []string `json:"uris"`
	Management []string `json:"management"`
	// MapNodes and Skip are the options with which definitions are imported.
	MapNodes map[string]string `json:"map-nodes,omitempty"`
	Skip     bool              `json:"skip-unsupported,omitempty"`
	// Here: this cluster is the home, which serves the clients. Otherwise the old one is.
	Here  bool  `json:"here"`
	Phase Phase `json:"phase"`
	// Withheld are the queues, sorted, whose oldest messages may have left the home. Their consumers get nothing.
	Withheld []string `json:"withheld,omitempty"`

	// The records that the first releases have stored lack the following.

	// Return: the move has been called off. It is completed for the sake of order, and then goes the other way.
	Return bool `json:"return,omitempty"`
	// Handover: shovels and federation upstreams are still to be given to the home.
	Handover bool `json:"handover,omitempty"`
	// Imported are the definitions that Warren has from the old cluster, by kind and name. A user's value is a digest of the definition.
	Imported map[string]string `json:"imported,omitempty"`
	// Cluster is the old cluster's internal_cluster_id; "" if it is not known.
	Cluster string `json:"cluster,omitempty"`
	// Report outlasts the node that has counted.
	Report MoveReport `json:"report,omitzero"`
}

// MoveReport lists the queues of a move that are not verified (adoption.md, Results).
type MoveReport struct {
	ToWarren bool `json:"to-warren,omitempty"`
	// Shown: an operator has got it, so the next move does not repeat it.
	Shown  bool          `json:"shown,omitempty"`
	Queues []QueueResult `json:"queues"`
}

// QueueResult is a queue that is short by a number of messages or, if that is 0, not verifiable.
type QueueResult struct {
	Queue string `json:"queue"`
	Short uint64 `json:"short,omitempty"`
	// Risks, with commas, must be accepted for the command to succeed, and Reason says why. Without any it is a note.
	Risks  string `json:"risks,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Former: it is of an earlier move, whose report nobody has got.
	Former bool `json:"former,omitempty"`
}

// ParseAdoption reads what JSON wrote.
func ParseAdoption(value string) (a Adoption, err error) {
	if err := json.Unmarshal([]byte(value), &a); err != nil {
		return a, fmt.Errorf("read the record of an adoption: %w", err)
	}
	return a, nil
}

// JSON is the value of the parameter.
func (a Adoption) JSON() string {
	text, _ := json.Marshal(a) // texts, integers and truth values cannot fail
	return string(text)
}

// Split says whether the messages of a queue may be in both clusters.
func (a Adoption) Split() bool { return a.Phase == Copying || a.Phase == Cutting }

// SettledAt is the record with a home that stays.
func (a Adoption) SettledAt(here bool) Adoption {
	a.Here, a.Phase, a.Withheld, a.Return = here, Settled, nil, false
	return a
}
