package management

import (
	"encoding/json"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/queue/selection"
)

// This file handles the paths that count, list, replay and forget removed messages. The node checks the user's permissions at each step.

// removalKeys are the keys of a body that select removed messages, besides "select".
var removalKeys = []string{"removed", "since", "until"}

// removals parses which removed messages a body selects. of is the rest of its selection.
func (b body) removals(of *selection.Selection) (_ *selection.Removals, err error) {
	if of.After != 0 || of.Before != 0 {
		return nil, badRequest("select: after and before do not apply to removed messages; use continue and until")
	}
	causes := make([]string, 1)
	if json.Unmarshal(b["removed"], &causes[0]) != nil && json.Unmarshal(b["removed"], &causes) != nil {
		return nil, badRequest(`removed must name a cause or a list of causes, as in "removed":"purged" or "removed":"any"`)
	}
	out := &selection.Removals{}
	if out.Causes, err = selection.ParseCauses(causes...); err != nil {
		return nil, badRequest("removed: %v", err)
	}
	if out.Since, err = b.moment("since"); err != nil {
		return nil, err
	}
	out.Until, err = b.moment("until")
	return out, err
}

func (b body) moment(key string) (selection.Moment, error) {
	text, err := b.text(key)
	if err != nil || !b.has(key) {
		return selection.Moment{}, err
	}
	m, err := selection.ParseMoment(text, key == "until")
	if err != nil {
		return m, badRequest("%s: %v", key, err)
	}
	return m, nil
}

// parseRemovedSearch is the searchParser for removed messages.
func (r *request) parseRemovedSearch(key string) (b body, s selection.Search, err error) {
	if b, s.Select, err = r.parseSelection(append([]string{key, "continue"}, removalKeys...)...); err != nil {
		return nil, s, err
	}
	if s.Removed, err = b.removals(&s.Select); err != nil || !b.has("continue") {
		return b, s, err
	}
	token, err := b.text("continue")
	if err != nil {
		return nil, s, err
	}
	if s.From, err = selection.ParseToken(token); err != nil {
		return nil, s, badRequest("continue: %v", err)
	}
	return b, s, nil
}

func (r *request) countRemoved() (any, error) { return r.answerCount(r.parseRemovedSearch) }
func (r *request) listRemoved() (any, error)  { return r.answerList(r.parseRemovedSearch) }

// replayRemoved starts a task that replays the selected messages into their queue, or into the queue "to".
func (r *request) replayRemoved() (any, error) {
	b, o, err := r.parseOrder(append([]string{"to", "allow_overflow", "again"}, removalKeys...)...)
	if err != nil {
		return nil, err
	}
	if o.Removed, err = b.removals(&o.Select); err != nil {
		return nil, err
	}
	to, errOfTo := b.text("to")
	overflow, errOfOverflow := b.flag("allow_overflow")
	again, errOfAgain := b.flag("again")
	if err := errors.Join(errOfTo, errOfOverflow, errOfAgain); err != nil {
		return nil, err
	}
	if b.has("to") && to == "" {
		return nil, badRequest("to is empty; leave it out to replay into the same queue")
	}
	o.Destination, o.AllowOverflow, o.Again = &selection.Destination{To: to}, overflow, again
	return r.startTask(o)
}

func (r *request) forgetRemoved() (any, error) {
	out, err := admin.ForgetRemoved.Ask(r.Context(), r.node(), selection.Forget{VHost: r.path["vhost"], Queue: r.path["name"]})
	out.Absent = append([]string{}, out.Absent...)
	return out, messageFault(err)
}
