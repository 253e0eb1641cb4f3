package admin

import (
	"time"

	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

// The requests of warren standby (docs/design/standby.md).
const (
	// BackupReadMany is BackupRead for short blocks. It answers the first requests, as many as fit and succeed.
	BackupReadMany List[snapshot.ReadRequests, snapshot.Block] = "backup_read_many"
	// BackupDigests answers each request with the snapshot.Digest of its messages.
	BackupDigests List[snapshot.ReadRequests, []byte] = "backup_digests"
	// BackupCondensed runs another request, and leaves out what the tool has; see Condenser.
	BackupCondensed List[CondensedRequest, Chunk] = "backup_condensed"
	// SwapSeal changes the seal. Error: CodeRefused if somebody else has.
	SwapSeal Action[SealChange] = "swap_seal"
	// SealObeyed succeeds once no node serves clients. Error: CodeUnavailable until then.
	SealObeyed Query[None, None] = "seal_obeyed"
	// ObeysSeal is SealObeyed for the node that is asked.
	ObeysSeal Query[None, bool] = "obeys_seal"
	// ReportStandby tells a cluster how its standby stands, and HearOfStandby passes that on to another node.
	ReportStandby Query[Standby, None] = "report_standby"
	HearOfStandby Query[Standby, None] = "hear_of_standby"
)

// StandbyParameters is how the names of the global parameters begin in which a cluster remembers its standbys.
const StandbyParameters = BackupParameters + "standby_"

// StandbyBehind is the age at which a standby is reported. The alert WarrenStandbyBehind has the same.
const StandbyBehind = 2 * time.Minute

// SealChange are the arguments of SwapSeal.
type SealChange struct {
	Was state.Seal `msgpack:"was"`
	Now state.Seal `msgpack:"now"`
	// Name says in the audit log what the cluster becomes.
	Name string `msgpack:"name"`
}

// Standby is what a cluster knows of one of its followers.
type Standby struct {
	// Name is the follower's host and directory.
	Name string `json:"name" msgpack:"name"`
	// Age is that of the last complete cut, or else of the directory. It is no time, since the clocks of two sites may differ.
	Age time.Duration `json:"age" msgpack:"age"`
	// Problem is the first thing that would make a take-over fail.
	Problem string `json:"problem,omitempty" msgpack:"problem"`
	// Parameter names its record.
	Parameter string `json:"parameter,omitempty" msgpack:"parameter"`
}

// OldestStandby is the highest age; 0 if there is no standby.
func OldestStandby(all []Standby) (age time.Duration) {
	for _, s := range all {
		age = max(age, s.Age)
	}
	return age
}
