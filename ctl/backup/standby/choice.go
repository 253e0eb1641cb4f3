package standby

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
)

// cutComparison compares the standby's last complete cut (a consistent backup of the primary) with a newer, partial one that lacks queues.
// A take-over has to choose, because two cuts cannot be mixed.
type cutComparison struct {
	complete, partial *Cut
	missing           []string
	// onlyPartial and onlyComplete count the messages that only that cut has. inMissing is the part of onlyComplete in the queues that the
	// partial cut lacks.
	onlyPartial, onlyComplete, inMissing uint64
	// redefined is true if the two cuts have different definitions.
	redefined bool
}

// compareCuts counts the messages that only the complete or only the partial cut has. The record must have both.
func compareCuts(dir *archive.Dir, r *Record) (v cutComparison, _ error) {
	complete, _, err := dir.Load(r.Complete.Backup)
	partial, _, errOfPartial := dir.Load(r.Partial.Backup)
	if err = cmp.Or(err, errOfPartial); err != nil {
		return v, refuse("the two cuts cannot be compared: %v\nChoose one with --partial or --complete", err)
	}
	v = cutComparison{complete: r.Complete, partial: r.Partial, redefined: !bytes.Equal(complete.Catalog, partial.Catalog)}
	_, v.onlyPartial = onlyIn(partial, complete)
	byQueue, all := onlyIn(complete, partial)
	v.onlyComplete = all
	for _, m := range partial.Missing {
		v.inMissing += byQueue[m.Name]
		v.missing = append(v.missing, m.Name.String())
	}
	return v, nil
}

// onlyIn counts the messages of one backup that another lacks.
func onlyIn(b, other *archive.Backup) (byQueue map[archive.Name]uint64, all uint64) {
	byID := map[uint64]*archive.Queue{}
	for i := range other.Queues {
		byID[other.Queues[i].ID] = &other.Queues[i]
	}
	byQueue = map[archive.Name]uint64{}
	for _, q := range b.Queues {
		n := q.Messages()
		if same := byID[q.ID]; same != nil {
			n -= q.SharedWith(same)
		}
		byQueue[q.Name] += n
		all += n
	}
	return byQueue, all
}

// supersetCut returns the cut that has all messages of the other. If neither has, it returns an error that asks the operator to choose.
func (v cutComparison) supersetCut() (*Cut, error) {
	switch {
	case v.onlyPartial == 0 && !v.redefined:
		return v.complete, nil
	case v.onlyComplete == 0:
		return v.partial, nil
	}
	newer := fmt.Sprintf("%d newer messages", v.onlyPartial)
	if v.redefined {
		newer += " and the newer definitions"
	}
	return nil, refuse("each of the two cuts has something that the other lacks, so a take-over needs one of these options:\n"+
		"  --partial takes the cut that is %s old, and gives up the %d messages that the other has of %s\n"+
		"  --complete takes the cut that is %s old, gives up %s, and brings back %d that have left their queues since",
		admin.FormatDuration(v.partial.Age()), v.inMissing, strings.Join(firstFew(v.missing), ", "), admin.FormatDuration(v.complete.Age()), newer, v.onlyComplete-v.inMissing)
}

// forcedCut returns the cut for a take-over without the primary, if the operator names none.
func forcedCut(dir *archive.Dir, r *Record) (*Cut, error) {
	switch {
	case r.Partial == nil && r.Complete == nil:
		return nil, refuse("%s has no cut yet, so there is nothing to take over with", dir.Path())
	case r.Partial == nil:
		return r.Complete, nil
	case r.Complete == nil:
		return nil, r.needsPartialError()
	}
	v, err := compareCuts(dir, r)
	if err != nil {
		return nil, err
	}
	return v.supersetCut()
}

// needsPartialError is the refusal to take over with a cut that lacks queues.
func (r *Record) needsPartialError() error {
	return refuse("%s\nBring those queues or messages back, or take over without them with --partial", lines(r.Problems))
}

// requestedCut is the cut that the operator has asked for, or nil.
func (p *promotion) requestedCut() *Cut {
	switch {
	case p.o.Partial:
		return p.Partial
	case p.o.Complete:
		return p.Complete
	}
	return nil
}

// choose returns the cut for a take-over now. A planned switch takes only the newest.
func (p *promotion) choose() (*Cut, error) {
	switch {
	case p.Partial != nil && p.primaryErr == nil && !p.o.Partial: // the primary answers, so the switch is planned
		return nil, p.needsPartialError()
	case p.requestedCut() != nil:
		return p.requestedCut(), nil
	}
	return forcedCut(p.dir, p.Record)
}

// cutAlreadyChosenError returns the error for an option that names a different cut than the one that the target has already received.
func (p *promotion) cutAlreadyChosenError(cut *Cut) error {
	return refuse("the take-over has used the other cut, of %s, and that cannot be changed. To add a queue's messages from this one "+
		"once it is finished, with repeats, run:\n  warren backup restore %s -n %s --id %s --vhost VHOST --queue QUEUE --if-not-empty append",
		p.Takeover.Cut.Moment.UTC().Format(time.RFC3339), p.dir.Path(), p.Takeover.Target.Node, cut.Backup)
}
