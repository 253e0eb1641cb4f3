package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/definitions"
	"warren/dataplane/info"
	"warren/dataplane/snapshot"
	"warren/metadata/state"
)

// IfNotEmpty is what a restore does with a queue that has messages.
type IfNotEmpty string

// The choices of IfNotEmpty.
const (
	Refuse  IfNotEmpty = ""
	Append  IfNotEmpty = "append"
	Replace IfNotEmpty = "replace"
	Skip    IfNotEmpty = "skip"
)

// RestoreOptions say what Restore brings back, and how.
type RestoreOptions struct {
	Dial Dial
	Selection
	IfNotEmpty IfNotEmpty
	MapNodes   map[string]string // see admin.DefinitionsFile
	DryRun     bool
	Meter
	// Waiting, if not nil, is told why a queue has begun to wait. It may be called from several goroutines.
	Waiting func(queue archive.Name, reason string)
}

// Restored is the result of a restore, or the plan of a dry run.
type Restored struct {
	Backup  *archive.Backup
	Resumed bool
	// Definitions is how many were created.
	Definitions int
	Queues      []RestoredQueue
	// Notes are for the operator. Losses name what the backup, or the cluster, cannot give back.
	Notes, Losses []string
	// Failures name the queues that are not finished: the same restore goes on with them.
	Failures []string
}

// RestoredQueue is a queue that got messages.
type RestoredQueue struct {
	archive.Name
	Messages uint64
}

// NotEmptyError refuses a restore because queues have messages. Nothing was changed.
type NotEmptyError struct{ Queues []RestoredQueue }

// Error implements error.
func (e *NotEmptyError) Error() string {
	const most = 20
	var b strings.Builder
	for _, q := range e.Queues[:min(len(e.Queues), most)] {
		fmt.Fprintf(&b, "%s has %d messages\n", q.Name, q.Messages)
	}
	if len(e.Queues) > most {
		fmt.Fprintf(&b, "and %d more queues\n", len(e.Queues)-most)
	}
	return b.String() + "nothing was restored: say what to do with --if-not-empty append, replace or skip, or use --queue with --to-queue"
}

// restoration is one call of Restore.
type restoration struct {
	RestoreOptions
	cluster *cluster
	dir     *archive.Dir
	meter   *meter
	run     uint64
	queues  []*destination

	listing sync.Mutex
	listed  time.Time
	records map[archive.Name]admin.BackupQueue

	mu  sync.Mutex // guards out while queues are filled
	out Restored
}

// Restore brings a backup back into a running cluster. It creates the definitions that the cluster lacks and changes none that it has.
// After an error or a crash the same call goes on where this one was. Errors: *SelectionError, *NotEmptyError, and others.
func Restore(ctx context.Context, dir *archive.Dir, o RestoreOptions) (*Restored, error) {
	b, notes, err := o.Selection.choose(dir)
	if err != nil {
		return nil, err
	}
	cluster, err := connect(ctx, o.Dial)
	if err != nil {
		return nil, err
	}
	defer cluster.close()
	if !cluster.info.Restores {
		return nil, admin.Errorf(admin.CodeRefused, "a restore needs the feature flag %s: upgrade all nodes, and run rabbitmqctl enable_feature_flag all",
			state.FeatureBackup)
	}
	r := &restoration{RestoreOptions: o, cluster: cluster, dir: dir, meter: o.start(), out: Restored{Backup: b, Notes: notes}}
	early, late, err := r.plan(ctx)
	if err != nil {
		return nil, err
	}
	if o.DryRun {
		for _, q := range r.queues {
			r.done(q, q.source.Messages())
		}
		return &r.out, r.define(ctx, slices.Concat(early, late))
	}
	for _, step := range []func(context.Context) error{
		r.begin, func(ctx context.Context) error { return r.define(ctx, early) }, r.fill, r.synchronise,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(r.out.Queues, func(a, b RestoredQueue) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name.Name, b.Name.Name))
	})
	if len(r.out.Failures) > 0 {
		return &r.out, nil
	}
	if err := r.define(ctx, late); err != nil {
		return nil, err
	}
	return &r.out, r.end(ctx)
}

// plan finds out what is to be done, and changes nothing. Shovels and federation come late, when the queues have their messages.
func (r *restoration) plan(ctx context.Context) (early, late []object, err error) {
	if err := r.findRun(ctx); err != nil {
		return nil, nil, err
	}
	if err := r.list(ctx); err != nil {
		return nil, nil, err
	}
	for _, m := range r.out.Backup.Missing {
		if r.includes(m.Name) {
			r.out.Losses = append(r.out.Losses, fmt.Sprintf("the backup lacks messages of %s: %s", m.Name, m.Reason))
		}
	}
	for i := range r.out.Backup.Queues {
		if q := &r.out.Backup.Queues[i]; r.includes(q.Name) && len(q.Blocks) > 0 {
			r.queues = append(r.queues, &destination{source: q, Name: archive.Name{VHost: q.VHost, Name: cmp.Or(r.ToQueue, q.Name.Name)}})
		}
	}
	if r.Queue != "" && len(r.queues) == 0 {
		r.out.Notes = append(r.out.Notes, "the backup has no message of the queue; --id chooses an earlier backup")
	}
	if err := r.checkTypes(); err != nil {
		return nil, nil, err
	}
	if err := r.checkEmpty(ctx); err != nil {
		return nil, nil, err
	}
	lacking, err := r.lackingDefinitions(ctx)
	for _, o := range lacking {
		if o.startsTransfers() {
			late = append(late, o)
		} else {
			early = append(early, o)
		}
	}
	return early, late, err
}

func (r *restoration) lackingDefinitions(ctx context.Context) ([]object, error) {
	all, err := definitions.Parse(r.out.Backup.Definitions)
	if err != nil {
		return nil, fmt.Errorf("backup %s: %w", r.out.Backup.ID, err)
	}
	wanted, err := readObjects(all)
	if err != nil {
		return nil, err
	}
	if r.Queue == "" {
		wanted = ofVHosts(wanted, r.VHosts)
	} else {
		name := archive.Name{VHost: r.VHosts[0], Name: r.Queue}
		if _, exists := r.records[archive.Name{VHost: name.VHost, Name: cmp.Or(r.ToQueue, r.Queue)}]; exists {
			return nil, nil
		}
		if wanted, err = ofQueue(wanted, name, r.ToQueue, slices.Contains(r.cluster.info.VHosts, name.VHost)); err != nil {
			return nil, err
		}
	}
	if all, err = exportDefinitions(ctx, r.cluster); err != nil {
		return nil, err
	}
	present, err := readObjects(all)
	lacking, differing := absent(wanted, present)
	for _, what := range differing {
		r.out.Notes = append(r.out.Notes, what+" differs from the backup, and stays as it is")
	}
	return lacking, err
}

// checkTypes refuses to mix streams and queues: a stream's messages have their time where others have their expiry.
func (r *restoration) checkTypes() error {
	for _, q := range r.queues {
		if now, exists := r.records[q.Name]; exists && (now.Type == "stream") != (q.source.Type == "stream") {
			return fmt.Errorf("%s is of type %s, and the messages are from one of type %s; nothing was restored: delete it, or use --queue with "+
				"--to-queue and a new name", q.Name, cmp.Or(now.Type, "classic"), cmp.Or(q.source.Type, "classic"))
		}
	}
	return nil
}

// checkEmpty applies IfNotEmpty to the queues that have messages of others than this restore.
func (r *restoration) checkEmpty(ctx context.Context) error {
	existing := slices.DeleteFunc(slices.Clone(r.queues), func(q *destination) bool { _, ok := r.records[q.Name]; return !ok })
	err := each(ctx, queuesAtOnce, existing, func(ctx context.Context, q *destination) error {
		p, err := r.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepLook})
		if !p.Begun {
			q.occupied = uint64(p.Messages)
		}
		return r.note(ctx, q, err)
	})
	var refused NotEmptyError
	for _, q := range existing {
		if q.occupied == 0 {
			continue
		}
		if r.IfNotEmpty == Refuse {
			refused.Queues = append(refused.Queues, RestoredQueue{q.Name, q.occupied})
		}
		r.out.Notes = append(r.out.Notes, fmt.Sprintf("%s has %d messages: %s", q.Name, q.occupied, r.IfNotEmpty))
		if q.source.Type == "stream" && r.IfNotEmpty != Skip {
			r.out.Notes = append(r.out.Notes, fmt.Sprintf("%s has passed the offsets of the backup: its readers get the messages again, at new offsets", q.Name))
		}
	}
	if err == nil && len(refused.Queues) > 0 {
		return &refused
	}
	r.queues = slices.DeleteFunc(r.queues, func(q *destination) bool { return q.failed || q.occupied > 0 && r.IfNotEmpty == Skip })
	return err
}

// define imports definitions. What the cluster refuses is left out and named: in an emergency the rest is wanted all the more.
func (r *restoration) define(ctx context.Context, objects []object) error {
	if len(objects) == 0 {
		return nil
	}
	text, err := encodeObjects(objects, r.out.Backup.Version)
	if err != nil {
		return err
	}
	file := admin.DefinitionsFile{DryRun: r.DryRun, SkipUnsupported: true, MapNodes: r.MapNodes}
	if file.Packed, err = admin.PackDefinitions(text); err != nil {
		return err
	}
	var report admin.ImportReport
	err = r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) (err error) {
		report, err = admin.ApplyDefinitions.Ask(ctx, n, file)
		return err
	})
	if err != nil {
		return fmt.Errorf("import the definitions: %w", err)
	}
	r.out.Definitions += len(objects) - report.Refused
	for _, line := range report.Lines {
		if line.Outcome == admin.ImportRefused {
			r.out.Losses = append(r.out.Losses, line.String())
		} else {
			r.out.Notes = append(r.out.Notes, line.String())
		}
	}
	return nil
}

// runRecord is the global parameter of an unfinished restore. While it exists, the same restore has the same run, by which the
// queues recognise the messages that they have.
type runRecord struct {
	Backup string `json:"backup"`
	Run    uint64 `json:"run,string"`
}

func (r *restoration) recordName() string {
	b := r.out.Backup
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %q %q %q", b.Cluster, b.ID, r.VHosts, r.Queue, r.ToQueue))
	return fmt.Sprintf("%s%x", admin.RestoreParameters, sum[:8])
}

func (r *restoration) findRun(ctx context.Context) error {
	var all []info.Parameter
	err := r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.ListGlobalParameters.All(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		return fmt.Errorf("look for an unfinished restore: %w", err)
	}
	record := runRecord{Run: rand.Uint64()}
	if i := slices.IndexFunc(all, func(p info.Parameter) bool { return p.Name == r.recordName() }); i >= 0 {
		if err := json.Unmarshal([]byte(all[i].Value), &record); err != nil {
			return fmt.Errorf("read the global parameter %s: %w", all[i].Name, err)
		}
		r.out.Resumed = true
	}
	r.run = record.Run
	return nil
}

func (r *restoration) begin(ctx context.Context) error {
	value, err := json.Marshal(runRecord{Backup: r.out.Backup.ID, Run: r.run})
	return errors.Join(err, r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.SetGlobalParameter.Do(ctx, n, info.Parameter{Name: r.recordName(), Value: info.JSON(value)})
	}))
}

// end finishes the restore with one change of the metadata. Only then may the queues forget it; one that does not keeps a few bytes.
func (r *restoration) end(ctx context.Context) error {
	err := r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.ClearGlobalParameter.Do(ctx, n, admin.Named{Name: r.recordName()})
	})
	if err != nil && admin.CodeOf(err) != admin.CodeNotFound {
		return fmt.Errorf("record the end of the restore: %w", err)
	}
	_ = each(ctx, queuesAtOnce, r.queues, func(ctx context.Context, q *destination) error {
		_, err := r.ask(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepEnd})
		return err
	})
	return nil
}

// synchronise returns when every copy of the restored queues whose node is up has all messages.
func (r *restoration) synchronise(ctx context.Context) error {
	for began := time.Now(); ; {
		if err := r.list(ctx); err != nil {
			return err
		}
		var behind []*destination
		for _, q := range r.queues {
			if record := r.records[q.Name]; !q.failed && record.Behind > 0 {
				behind = append(behind, q)
			}
		}
		if late := time.Since(began) > patience; late || len(behind) == 0 {
			for _, q := range behind {
				r.out.Failures = append(r.out.Failures, fmt.Sprintf("%s: not all mirrors are synchronised", q.Name))
			}
			break
		}
		// An error shows as a queue that is still behind.
		_ = each(ctx, queuesAtOnce, behind, func(ctx context.Context, q *destination) error {
			_ = r.cluster.through(ctx, admin.MaxTimeout, func(ctx context.Context, n admin.Node) error {
				return admin.SyncQueue.Do(ctx, n, admin.Named{VHost: q.VHost, Name: q.Name.Name})
			})
			return nil
		})
		if err := pause(ctx, retryPause); err != nil {
			return err
		}
	}
	for _, q := range r.queues {
		if record := r.records[q.Name]; !q.failed && record.ID == q.id && record.LossEpoch != q.lossEpoch {
			r.out.Losses = append(r.out.Losses, fmt.Sprintf(
				"%s failed over to an unsynchronised mirror during the restore; restore it again with --if-not-empty replace", q.Name))
		}
	}
	return nil
}
