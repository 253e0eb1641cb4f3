package admin

import (
	"time"

	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

// The requests of warren standby (docs/design/standby.md). A standby keeps a continuous backup of the cluster at a second site. A seal
// keeps a cluster from serving clients, so that only one site serves.
const (
	// BackupReadMany is BackupRead for several short blocks. It answers the leading requests, as many as fit and succeed.
	BackupReadMany List[snapshot.ReadRequests, snapshot.Block] = "backup_read_many"
	// BackupDigests answers each request with the snapshot.Digest of its messages.
	BackupDigests List[snapshot.ReadRequests, []byte] = "backup_digests"
	// BackupCondensed runs another request, and leaves out the parts of the answer that the client has already; see CondensedCache.
	BackupCondensed List[CondensedRequest, Chunk] = "backup_condensed"
	// SwapSeal changes the cluster's seal from Was to Now. Error: CodeRefused if the seal is no longer Was.
	SwapSeal Action[SealChange] = "swap_seal"
	// AwaitSealEnforced succeeds once no node serves clients. Error: CodeUnavailable until then.
	AwaitSealEnforced Query[None, None] = "seal_obeyed"
	// AwaitSealEnforcedOnNode is AwaitSealEnforced for the node that is asked.
	AwaitSealEnforcedOnNode Query[None, bool] = "obeys_seal"
	// ReportStandby tells a cluster the state of its standby, and NotifyStandbyStatus passes that on to another node.
	ReportStandby       Query[Standby, None] = "report_standby"
	NotifyStandbyStatus Query[Standby, None] = "hear_of_standby"
)

// StandbyParameters is the prefix of the global parameters in which a cluster remembers its standbys.
const StandbyParameters = BackupParameters + "standby_"

// StandbyLagThreshold is the age at which a standby is reported as behind. The alert WarrenStandbyBehind uses the same threshold.
const StandbyLagThreshold = 2 * time.Minute

// SealChange are the arguments of SwapSeal.
type SealChange struct {
	Was state.Seal `msgpack:"was"`
	Now state.Seal `msgpack:"now"`
	// Name is the cluster's new state, for the audit log.
	Name string `msgpack:"name"`
}

// Standby is the state of a standby, as it has reported it to the cluster.
type Standby struct {
	// Name is the standby's host and directory.
	Name string `json:"name" msgpack:"name"`
	// Age is the age of the last complete backup, or of the directory if there is none. It is a duration instead of a time, because the
	// clocks of two sites may differ.
	Age time.Duration `json:"age" msgpack:"age"`
	// Problem is the first thing that would make a take-over fail.
	Problem string `json:"problem,omitempty" msgpack:"problem"`
	// Parameter is the name of the global parameter that records the standby.
	Parameter string `json:"parameter,omitempty" msgpack:"parameter"`
}

// OldestStandby is the highest age; 0 if there is no standby.
func OldestStandby(all []Standby) (age time.Duration) {
	for _, s := range all {
		age = max(age, s.Age)
	}
	return age
}
