package recorder

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"warren/ctl/admin/history"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/door"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// Observe turns changes of the metadata into events of the history, and counts them for the metrics.
func (r *Recorder) Observe(index uint64, at time.Time, changes []state.Change) {
	if at.IsZero() { // a snapshot of the metadata was installed (state.Reset)
		return
	}
	r.past.Events.Add(history.EventsFromChanges(index, at.UnixMilli(), changes)...)
	if r.isAfterStart(at) {
		r.counters.Apply(r.cfg.Node, changes)
	}
}

// isAfterStart says whether a change was made after the node's start, as opposed to being replayed from its log. It is false until Attach
// has given the recorder its node.
func (r *Recorder) isAfterStart(at time.Time) bool {
	return r.attached.Load() && !at.Before(r.n.RealTime(r.began).Truncate(time.Millisecond))
}

// Add notes what an operator has done through this node.
func (r *Recorder) Add(e history.Event) { r.past.Events.Add(e) }

// AddStop notes that the node has stopped in order, unless the metadata say so. Call it before Close, which stores the event.
func (r *Recorder) AddStop() {
	countsAsUp := false
	r.n.View(func(s *state.State) {
		n, known := s.Node(r.cfg.Node)
		countsAsUp = known && n.Status.Up()
	})
	if countsAsUp && r.n.WasUp() {
		r.Add(history.UnrecordedStop(r.cfg.Node, r.n.Now().UnixMilli()))
	}
}

// AddRemoval notes a purge or a deletion of messages through this node. It may be called before Attach.
func (r *Recorder) AddRemoval(e removals.Entry) {
	r.Add(history.Event{Time: e.At.UnixMilli(), Kind: history.Messages, VHost: e.VHost, Queue: e.Queue, Node: r.cfg.Node, Text: e.Text})
}

func (r *Recorder) history(_ context.Context, q history.Query) ([]history.Event, error) {
	return r.past.Events.Read(q), nil
}

// silentClientsPause is the shortest time between two events about missed heartbeats in one virtual host. A broken network silences
// thousands of clients at once.
const silentClientsPause = time.Minute

// followEvents adds to the history the events that only this node sees: its alarms, detours of its links, clients that miss heartbeats, and
// messages that are lost or in doubt.
func (r *Recorder) followEvents() {
	silentClientNoted := map[string]time.Time{}                       // by virtual host
	_ = r.n.Events.WatchIncidents(r.ctx, func(h events.Event) error { // it ends with the context
		about := map[string]any{}
		for _, f := range h.Fields {
			about[f.Name] = f.Value
		}
		if about["node"] != r.cfg.Node {
			return nil
		}
		e := history.Event{Time: h.At.UnixMilli(), Node: r.cfg.Node}
		switch h.Name {
		case "alarm.set":
			e.Kind, e.Text = history.Alarm, fmt.Sprintf("%s is short of %v: publishers are blocked", r.cfg.Node,
				resourceOf(about))
			e.Reason, e.Subject = history.ConditionBegan, resourceOf(about)
		case "alarm.cleared":
			e.Kind, e.Text = history.Alarm, fmt.Sprintf("%s has enough %v again", r.cfg.Node, resourceOf(about))
			e.Reason, e.Subject = history.ConditionEnded, resourceOf(about)
		case "node.link.rerouted":
			e.Kind, e.Subject = history.Detour, about["peer"].(string)
			e.Reason, e.Text = history.ConditionEnded, fmt.Sprintf("the link between %s and %s is direct again", e.Node, e.Subject)
			if about["via"] != "" {
				e.Reason = history.ConditionBegan
				e.Text = fmt.Sprintf("the link between %s and %s is broken, and takes a detour through %s", e.Node, e.Subject, about["via"])
			}
		case "connection.heartbeats.missed":
			e.Kind, e.VHost = history.Heartbeats, about["vhost"].(string)
			now := time.Now()
			maps.DeleteFunc(silentClientNoted, func(_ string, at time.Time) bool { return now.Sub(at) >= silentClientsPause })
			if _, noted := silentClientNoted[e.VHost]; noted {
				return nil
			}
			silentClientNoted[e.VHost] = now
			silence, _ := time.ParseDuration(about["silence"].(string)) // the node has written it with Duration.String
			e.Text = fmt.Sprintf("client '%s' missed its heartbeats for %s, and %s closed its connection; %s",
				about["client"], clock.Words(silence), e.Node, door.MissedHeartbeatsRemedy)
		case "queue.messages.doubted":
			e.Kind, e.VHost, e.Queue = history.MessagesInDoubt, about["vhost"].(string), about["name"].(string)
			e.Text = fmt.Sprintf("queue '%s' lacks messages that were possibly confirmed (%d); %s has quarantined them", e.Queue, about["messages"], e.Node)
		case "queue.messages.lost":
			e.Kind, e.VHost, e.Queue = history.Loss, about["vhost"].(string), about["name"].(string)
			lost := about["messages"].(int64)
			e.Text = fmt.Sprintf("queue '%s' lost %s", e.Queue, history.CountMessages(int(lost)))
			if lost < 0 {
				e.Text = fmt.Sprintf("queue '%s' lost an unknown number of messages", e.Queue)
				known, _ := about["at_least"].(int64)
				lost = max(known, 1) // a loss of unknown size must not look like none
			}
			r.counters.Add(history.MessagesLost, uint64(lost))
		default:
			return nil
		}
		r.past.Events.Add(e)
		return nil
	})
}

// resourceOf returns the resource of an alarm event as the history words it. The event itself uses RabbitMQ's names.
func resourceOf(about map[string]any) string {
	name, _ := about["resource"].(string)
	return cmp.Or(map[string]string{"Memory": "memory", "Free disk space": "disk space"}[name], name)
}
