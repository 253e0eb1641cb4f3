package management

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/messagefile"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/bounds"
)

// This file handles the paths below queues/{vhost}/{name}/messages, which count, list, move and delete the messages that match a selection.
// Moves and deletions run on the node as tasks. The node checks the user's permissions at each step.

const (
	// longestSearch is the time after which a search responds with its results so far, and with the position at which to continue.
	longestSearch = 10 * time.Second
	// cancelTimeout is how long a cancellation waits for the task's messages in flight.
	cancelTimeout = 2 * time.Second
)

var errResponseFull = errors.New("the answer is full")

// parseSelection parses a body that has a selection in "select", and may have the given keys. It refuses unknown keys, because a misspelt
// condition would select too much.
func (r *request) parseSelection(keys ...string) (b body, s selection.Selection, err error) {
	if b, err = r.body(); err != nil {
		return nil, s, err
	}
	keys = append(keys, "select")
	for _, key := range slices.Sorted(maps.Keys(b)) {
		if !slices.Contains(keys, key) {
			return nil, s, badRequest("there is no key %q here; use %s", key, strings.Join(keys, ", "))
		}
	}
	var conditions body
	err = b.read("select", &conditions)
	for _, name := range slices.Sorted(maps.Keys(conditions)) {
		if err := setCondition(&s, name, conditions[name]); err != nil {
			return nil, s, badRequest("select: %s: %v", name, err)
		}
	}
	return b, s, err
}

// setCondition adds one condition to a selection. raw is a string, a number, or a list of those.
func setCondition(s *selection.Selection, name string, raw json.RawMessage) error {
	var values []json.RawMessage
	if json.Unmarshal(raw, &values) != nil {
		values = []json.RawMessage{raw}
	}
	if len(values) == 0 {
		return errors.New("it has no value")
	}
	var texts []string
	for _, v := range values {
		text := string(v)
		if text == "null" || json.Unmarshal(v, &text) != nil && json.Unmarshal(v, new(json.Number)) != nil {
			return errors.New("it must be a string or a number")
		}
		texts = append(texts, text)
	}
	return s.SetAll(name, texts)
}

// messageFault converts a node's refusal into the response that the same refusal on an AMQP channel would give.
func messageFault(err error) error {
	switch admin.CodeOf(err) {
	case admin.CodeDenied:
		return exceptionFault(door.Errorf(door.AccessRefused, "%s", admin.TextOf(err)))
	case admin.CodeNotFound:
		return missing(admin.TextOf(err))
	}
	return err
}

// searchProgress reports the progress of a search. If After is set, the search is unfinished, and the client passes it as a condition to
// continue. Before is a condition that limits a later request to the messages that the queue had during this one. A search through removed
// messages has Continue in place of both.
type searchProgress struct {
	Examined   int                `json:"examined"`
	After      uint64             `json:"after,omitempty"`
	Before     uint64             `json:"before,omitempty"`
	MoreAsText int                `json:"more_as_text,omitempty"` // further messages that would match with Selection.Decoded
	Continue   string             `json:"continue,omitempty"`
	Caveats    *selection.Caveats `json:"caveats,omitempty"`
}

func (p *searchProgress) add(found *selection.StepResult) {
	p.Examined, p.MoreAsText = p.Examined+found.Examined, p.MoreAsText+found.MoreAsText
	if found.Removed == nil {
		p.After, p.Before = found.After, found.Horizon.End
	} else {
		p.Continue, p.Caveats = found.Removed.Next.Token(), cmp.Or(p.Caveats, new(selection.Caveats))
		p.Caveats.Merge(&found.Removed.Caveats)
	}
	if found.Done {
		p.After, p.Continue = 0, ""
	}
}

// search scans the path's queue in steps, and passes each step's result to each. It stops at the end of the queue, after longestSearch, or
// when each returns errResponseFull. Without a queue in the path, it searches the removed messages of the virtual host.
func (r *request) search(s selection.Search, each func(*selection.StepResult) error) (out searchProgress, err error) {
	s.VHost, s.Queue = r.path["vhost"], r.path["name"]
	end := time.Now().Add(longestSearch)
	err = admin.EachStep(r.Context(), r.node(), s, func(found *selection.StepResult) error {
		err := each(found)
		out.add(found)
		if err == nil && time.Now().After(end) {
			return errResponseFull
		}
		return err
	})
	switch {
	case err != nil && !errors.Is(err, errResponseFull):
	case s.Queue == "":
		err = r.reauthorise()
	default:
		err = r.recheckReadRights()
	}
	return out, messageFault(err)
}

// searchParser parses the body of a search, which may have the given key besides those of its selection.
type searchParser func(key string) (body, selection.Search, error)

func (r *request) parseSearch(key string) (b body, s selection.Search, err error) {
	b, s.Select, err = r.parseSelection(key)
	return b, s, err
}

func (r *request) countSelected() (any, error) { return r.answerCount(r.parseSearch) }
func (r *request) listSelected() (any, error)  { return r.answerList(r.parseSearch) }

// answerCount counts the selected messages, grouped by the attributes that "by" names.
func (r *request) answerCount(parse searchParser) (any, error) {
	b, s, err := parse("by")
	var names []string
	if err == nil {
		err = b.read("by", &names)
	}
	if err != nil {
		return nil, err
	}
	if s.By, err = selection.ParseFacets(names, s.Removed != nil); err != nil {
		return nil, badRequest("by: %v", err)
	}
	var tally selection.Tally
	progress, err := r.search(s, func(found *selection.StepResult) error {
		tally.Merge(&found.Tally)
		return nil
	})
	return struct {
		Messages int              `json:"messages"`
		Groups   []map[string]any `json:"groups"`
		Others   int              `json:"others,omitempty"`
		searchProgress
	}{tally.Messages, messagefile.Groups(&tally, s.By), tally.Others, progress}, err
}

// answerList returns the selected messages. If they exceed the size of one response, it stops early and reports where to continue.
func (r *request) answerList(parse searchParser) (any, error) {
	b, s, err := parse("truncate")
	conditions, truncate := &s.Select, int64(defaultPayloadBytes)
	if err == nil && b.has("truncate") {
		truncate, err = b.number("truncate")
	}
	if conditions.Limit == 0 {
		conditions.Limit = defaultPeekCount
	}
	switch most := int64(conditions.Limit) * truncate; {
	case err != nil:
	case conditions.Limit == 1 && truncate > maxPayloadBytes && truncate <= mostFetchedBytes: // the whole body of one large message
		err = r.reserveLargeResponse(truncate)
	case conditions.Limit > maxPeekCount || truncate < 0 || truncate > maxPayloadBytes:
		err = badRequest("limit must be from 1 to %d, and truncate from 0 to %d", maxPeekCount, maxPayloadBytes)
	case most > bounds.MaxDocument:
		err = r.reserveLargeResponse(min(most, selection.StepBytes))
	}
	if err != nil {
		return nil, err
	}
	all, size := []messagefile.DisplayMessage{}, 0
	s.Detail, s.Truncate = selection.Contents, int(truncate)
	progress, err := r.search(s, func(found *selection.StepResult) error {
		for i := range found.Hits {
			m, err := messagefile.Show(found, &found.Hits[i])
			if err != nil {
				return err
			}
			all, size = append(all, m), size+jsonSize(m.Payload)+m.Size()
			if size > selection.StepBytes {
				found.After, found.Done = m.Position, false
				if found.Removed != nil {
					found.Removed.StopBehind(&found.Hits[i])
				}
				return errResponseFull
			}
		}
		return nil
	})
	return struct {
		Messages []messagefile.DisplayMessage `json:"messages"`
		searchProgress
	}{all, progress}, err
}

// order is parseOrder for a move or a deletion, which must say what it selects.
func (r *request) order(keys ...string) (body, selection.TaskRequest, error) {
	b, o, err := r.parseOrder(keys...)
	if err == nil && !b.has("select") {
		err = badRequest(`select is missing; "select":{} means all messages`)
	}
	return b, o, err
}

// parseOrder parses the body that starts a task, which may have the given additional keys.
func (r *request) parseOrder(keys ...string) (b body, o selection.TaskRequest, err error) {
	o.VHost, o.Queue = r.path["vhost"], r.path["name"]
	if b, o.Select, err = r.parseSelection(append(keys, "rate", "dry_run")...); err != nil {
		return nil, o, err
	}
	rate, err := b.number("rate")
	if err != nil || b.has("rate") && rate < 1 {
		return nil, o, badRequest("rate must be 1 or more messages a second, not %s", b["rate"])
	}
	o.Rate = int(rate)
	o.DryRun, err = b.flag("dry_run")
	return b, o, err
}

func (r *request) startTask(o selection.TaskRequest) (any, error) {
	t, err := admin.StartTask(r.Context(), r.node(), o)
	return t, messageFault(err)
}

func (r *request) deleteSelected() (any, error) {
	b, o, err := r.order("for_good")
	if err == nil {
		o.ForGood, err = b.flag("for_good")
	}
	if err != nil {
		return nil, err
	}
	return r.startTask(o)
}

// moveSelected starts a task that moves the selected messages to the queue "to", or with "back" returns dead letters to their original
// queues.
func (r *request) moveSelected() (any, error) {
	b, o, err := r.order("to", "back", "allow_overflow")
	to, errOfTo := b.text("to")
	back, errOfBack := b.flag("back")
	overflow, errOfOverflow := b.flag("allow_overflow")
	if err := errors.Join(err, errOfTo, errOfBack, errOfOverflow); err != nil {
		return nil, err
	}
	if back == (to != "") {
		return nil, badRequest(`a move needs either "to":"QUEUE" or "back":true`)
	}
	o.Destination, o.AllowOverflow = &selection.Destination{To: to}, overflow
	return r.startTask(o)
}

// askTasks sends a request about the queue's tasks. It returns the task that the path names, or else all of them.
func (r *request) askTasks(request admin.List[admin.TaskQuery, selection.Task], wait time.Duration) (any, error) {
	if err := r.checkQueuePermission(rights.Read, r.path["name"]); err != nil {
		return nil, err
	}
	id, one := r.path["task"]
	all, err := request.All(r.Context(), r.node(), admin.TaskQuery{VHost: r.path["vhost"], Queue: r.path["name"], ID: id, Wait: wait})
	switch {
	case err != nil || !one:
		return append([]selection.Task{}, all...), err
	case len(all) == 0:
		return nil, missing("there is no such task: it has ended more than an hour ago, or with its node")
	}
	return all[0], nil
}

func (r *request) getTasks() (any, error) { return r.askTasks(admin.MessageTasks, 0) }
func (r *request) cancelTask() (any, error) {
	return r.askTasks(admin.CancelMessageTasks, cancelTimeout)
}
