// Package standby keeps a continuous backup of a cluster at a second site, and lets another cluster take over from that
// backup (docs/design/standby.md).
//
// [Follow] is the follower. In each round it adds a backup of the primary cluster, called a [Cut], to its directory. A cut
// is partial if it lacks queues. [Promote] is the take-over: it restores a cut into an empty cluster, the target. A
// take-over is a planned switch if the primary answers, and forced if it does not. The directory's [Record] has the cuts
// and the steps of a take-over.
//
// Of an earlier cut, the directory keeps the messages that the primary has since lost, purged or deleted. Such a kept part
// is no cut, and no take-over uses it. [Release] removes it.
//
// A seal keeps a cluster from serving clients. The target is sealed as "filling"; the primary as "leaving" before the last
// cut, and as "superseded" after the restore. In a planned switch the two clusters never serve at the same time. Blocks of
// different cuts are never mixed, and the follower closes the directory while a take-over runs.
package standby

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/metadata/state"
)

// format is the version of a Record.
const format = 1

// ErrNoStandby means that no follower has written to a directory.
var ErrNoStandby = errors.New("is not the directory of a standby")

// Record is the state of a standby, stored in its directory beside the backups. Only the process that has the directory open for writing
// changes it.
type Record struct {
	Format int `json:"format"`
	// ID is random. Name is the standby's name as the primary shows it.
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	Since time.Time `json:"since"`

	Primary Cluster `json:"primary"`
	// Source are the options with which the follower reaches the primary.
	Source   map[string]string `json:"source"`
	MapNodes map[string]string `json:"map_nodes,omitempty"`

	// Complete is the last complete cut, and Partial the newest one if that is not complete. Each may be nil.
	Complete *Cut `json:"complete,omitempty"`
	Partial  *Cut `json:"partial,omitempty"`
	// Failure is why the last round has failed, and Delay why the present one takes long.
	Failure string `json:"failure,omitempty"`
	Delay   string `json:"delay,omitempty"`
	// Problems would make a take-over fail or be incomplete. Notes name what the operator would have to do by hand.
	Problems []string `json:"problems,omitempty"`
	Notes    []string `json:"notes,omitempty"`
	// Held are notes about messages that consumers hold. They change all the time, so the follower does not print them.
	Held []string `json:"held,omitempty"`

	// KeepDeleted is how long the primary keeps a deleted queue, and so how long the standby keeps purged and deleted messages.
	KeepDeleted time.Duration `json:"keep_deleted_ns,omitempty"`
	// MaxKept is FollowOptions.MaxKept. GivenUp describes the last few kept parts that were removed before their time.
	MaxKept *int64   `json:"max_kept,omitempty"`
	GivenUp []Notice `json:"given_up,omitempty"`

	Takeover *Takeover `json:"takeover,omitempty"`
}

// Cluster identifies the primary or the cluster that takes over, and has the addresses of its nodes.
type Cluster struct {
	ID        string            `json:"id"`
	Node      string            `json:"node"`
	Addresses map[string]string `json:"addresses"`
}

func clusterOf(s *backup.Site) Cluster {
	return Cluster{ID: s.Info().ID, Node: s.Info().Node, Addresses: s.Info().Addresses}
}

// Cut describes a backup of the primary. Moment is the last time at which the backup matched the primary's state.
type Cut struct {
	Backup   string    `json:"backup"`
	Moment   time.Time `json:"moment"`
	Queues   int       `json:"queues"`
	Messages uint64    `json:"messages"`
	Bytes    int64     `json:"bytes"`
}

// Age is how far the cut is behind.
func (c *Cut) Age() time.Duration { return time.Since(c.Moment).Abs() }

// Duration estimates a take-over into three nodes with mirrored queues, by the rates of BenchmarkStandby.
func (c *Cut) Duration() time.Duration {
	seconds := 3 + float64(c.Queues)/300 + float64(c.Messages)/100e3 + float64(c.Bytes)/60e6
	return time.Duration(seconds) * time.Second
}

// Takeover is how far a take-over has come. Each field is stored before the step that relies on it.
type Takeover struct {
	Target Cluster `json:"target"`
	// Cut is the cut that is restored into the target. Forced means that the primary may have served clients after it.
	Cut    *Cut `json:"cut,omitempty"`
	Forced bool `json:"forced,omitempty"`
	// Restored means that the target has the cut, except for Losses and Drops. Only an operator may accept Losses; Drops follow from the
	// queues' own rules.
	Restored bool     `json:"restored,omitempty"`
	Losses   []string `json:"losses,omitempty"`
	Drops    []string `json:"drops,omitempty"`
	// Accepted means that the target is to serve, Fenced that the old cluster is sealed as superseded, and Done that the target is
	// unsealed.
	Accepted bool `json:"accepted,omitempty"`
	Fenced   bool `json:"fenced,omitempty"`
	Done     bool `json:"done,omitempty"`
}

// seal is the seal with this role that the take-over gives a cluster. It names the other cluster as the partner.
func (r *Record) seal(role string) state.Seal {
	partner := r.Takeover.Target
	if role == state.SealFilling {
		partner = r.Primary
	}
	return state.Seal{Role: role, Standby: r.ID, Partner: partner.ID, PartnerNode: partner.Node}
}

// switchAbandoned reports whether a planned switch cannot go on, because the primary has another seal or none, and may have served since.
func (r *Record) switchAbandoned(primary state.Seal) bool {
	t := r.Takeover
	return t != nil && !t.Forced && !t.Done && primary.Standby != r.ID
}

// Read returns the record of a directory. Errors: ErrNoStandby, archive.ErrFormat, *archive.DamageError.
func Read(path string) (*Record, error) {
	text, err := os.ReadFile(filepath.Join(path, archive.StandbyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s %w; warren standby follow makes one", path, ErrNoStandby)
	} else if err != nil {
		return nil, fmt.Errorf("read the standby's record: %w", err)
	}
	var r Record
	switch err := json.Unmarshal(text, &r); {
	case r.Format > format:
		return nil, fmt.Errorf("%s: %w", path, archive.ErrFormat)
	case err != nil || r.ID == "" || r.Primary.ID == "" || r.Takeover != nil && r.Takeover.Restored && r.Takeover.Cut == nil:
		return nil, &archive.DamageError{
			File: archive.StandbyFile, Err: errors.New("follow into a new directory; warren backup restore still reads this one"),
		}
	}
	return &r, nil
}
