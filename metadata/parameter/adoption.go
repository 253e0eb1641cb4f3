package parameter

import (
	"encoding/json"
	"fmt"
)

// An adoption takes over a virtual host from a running RabbitMQ cluster. A move brings the virtual host's messages and clients from one of
// the two clusters to the other: to Warren, or back in a rollback. The record in this file holds the progress, so that another node can
// continue a move if the node that performs it fails.

// Phase is the stage that the move of a virtual host between two clusters has reached (adoption.md, Phases). The home is the cluster that
// serves the virtual host's clients.
type Phase string

// The phases, in order. In Settled, no move is under way. Preparing copies the exchanges, queues and bindings. Copying moves the messages
// of the longest queues, which are withheld from their consumers. In Cutting, clients wait while all remaining messages move. The other
// cluster then becomes the home, and the phase is Settled again.
const (
	Settled   Phase = "settled"
	Preparing Phase = "preparing"
	Copying   Phase = "copying"
	Cutting   Phase = "cutting"
)

// Adoption is the record of a virtual host that Warren is taking over from another cluster, the old cluster. It is stored as a runtime
// parameter. Check refuses its component, because only the nodes may write it.
type Adoption struct {
	// URIs and Management are the AMQP and HTTP addresses of the old cluster's nodes. They contain passwords.
	URIs       []string `json:"uris"`
	Management []string `json:"management"`
	// MapNodes and Skip are the options with which definitions are imported.
	MapNodes map[string]string `json:"map-nodes,omitempty"`
	Skip     bool              `json:"skip-unsupported,omitempty"`
	// Here means that this cluster is the home. Otherwise the old cluster is.
	Here  bool  `json:"here"`
	Phase Phase `json:"phase"`
	// Withheld lists, sorted, the queues whose oldest messages may have left the home. They deliver nothing to their consumers.
	Withheld []string `json:"withheld,omitempty"`

	// The fields below are missing from records that the first releases have stored.

	// Return means that the move has been called off. It is first completed, to keep the messages in order, and then reversed.
	Return bool `json:"return,omitempty"`
	// Handover means that the shovels and federation upstreams have yet to be transferred to the home.
	Handover bool `json:"handover,omitempty"`
	// Imported lists the definitions that Warren has imported from the old cluster, by kind and name. The value for a user is a digest of
	// the user's definition.
	Imported map[string]string `json:"imported,omitempty"`
	// Cluster is the old cluster's internal_cluster_id; "" if it is not known.
	Cluster string `json:"cluster,omitempty"`
	// Report is stored here so that it survives the node that has counted the messages.
	Report MoveReport `json:"report,omitzero"`
}

// MoveReport lists the queues for which a move could not verify that all messages have arrived (adoption.md, Results).
type MoveReport struct {
	ToWarren bool `json:"to-warren,omitempty"`
	// Shown means that an operator has received the report, so the next move's report does not repeat it.
	Shown  bool          `json:"shown,omitempty"`
	Queues []QueueResult `json:"queues"`
}

// QueueResult describes a queue that lacks Short messages after a move. If Short is 0, the queue could not be verified.
type QueueResult struct {
	Queue string `json:"queue"`
	Short uint64 `json:"short,omitempty"`
	// Risks lists, separated by commas, the risks that the operator must accept for the command to succeed, and Reason explains them.
	// Without risks, the result is only a note.
	Risks  string `json:"risks,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Former means that the result is from an earlier move, whose report no operator has received.
	Former bool `json:"former,omitempty"`
}

// ParseAdoption decodes a value that Adoption.JSON has produced.
func ParseAdoption(value string) (a Adoption, err error) {
	if err := json.Unmarshal([]byte(value), &a); err != nil {
		return a, fmt.Errorf("read the record of an adoption: %w", err)
	}
	return a, nil
}

// JSON is the value of the parameter.
func (a Adoption) JSON() string {
	text, _ := json.Marshal(a) // marshalling strings, integers and booleans cannot fail
	return string(text)
}

// MayBeSplit says whether the messages of a queue may be in both clusters.
func (a Adoption) MayBeSplit() bool { return a.Phase == Copying || a.Phase == Cutting }

// SettledAt returns the record with no move in progress, and with this cluster (here) or the old one as the home.
func (a Adoption) SettledAt(here bool) Adoption {
	a.Here, a.Phase, a.Withheld, a.Return = here, Settled, nil, false
	return a
}
