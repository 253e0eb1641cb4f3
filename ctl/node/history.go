package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/ctl/history"
	"warren/ctl/past"
	"warren/dataplane/broker/events"
	"warren/metadata/state"
)

// observe notes what the metadata's changes mean to operators.
func (w *web) observe(index uint64, at time.Time, changes []state.Change) {
	if at.IsZero() { // a Reset
		return
	}
	w.past.Events.Add(history.Of(index, at.UnixMilli(), changes)...)
	if !at.Before(w.began) { // not found in the log after a start
		w.tally.Apply(w.cfg.Node, changes)
	}
}

func (a *adapter) history(_ context.Context, q history.Query) ([]history.Event, error) {
	if a.web == nil {
		return nil, nil
	}
	return a.web.past.Events.Read(q), nil
}

// followEvents notes what only this node knows: its alarms, and how many messages were lost.
func (a *adapter) followEvents() {
	_ = a.n.Events.Watch(a.web.ctx, func(h events.Event) error { // it ends with the context
		about := map[string]any{}
		for _, f := range h.Fields {
			about[f.Name] = f.Value
		}
		if about["node"] != a.cfg.Node {
			return nil
		}
		e := history.Event{Time: h.At.UnixMilli(), Node: a.cfg.Node}
		switch h.Name {
		case "alarm.set":
			e.Kind, e.Text = history.Alarm, fmt.Sprintf("%s is short of %v: publishers are blocked", a.cfg.Node, resourceOf(about))
			e.Reason, e.Subject = history.Begins, resourceOf(about)
		case "alarm.cleared":
			e.Kind, e.Text = history.Alarm, fmt.Sprintf("%s has enough %v again", a.cfg.Node, resourceOf(about))
			e.Reason, e.Subject = history.Ends, resourceOf(about)
		case "queue.messages.lost":
			e.Kind, e.VHost, e.Queue = history.Loss, about["vhost"].(string), about["name"].(string)
			e.Text = fmt.Sprintf("queue '%s' lost %d messages", e.Queue, about["messages"])
			lost := about["messages"].(int64)
			if lost < 0 {
				e.Text = fmt.Sprintf("queue '%s' lost an unknown number of messages", e.Queue)
				known, _ := about["at_least"].(int64)
				lost = max(known, 1) // a loss of unknown size must not look like none
			}
			a.web.tally.Add(history.MessagesLost, uint64(lost))
		default:
			return nil
		}
		a.web.past.Events.Add(e)
		return nil
	})
}

// resourceOf is an alarm's resource in words: the event has RabbitMQ's.
func resourceOf(about map[string]any) string {
	name, _ := about["resource"].(string)
	return cmp.Or(map[string]string{"Memory": "memory", "Free disk space": "disk space"}[name], name)
}

func (a *adapter) historyHandlers() []admin.Handler {
	var recorded *past.Past
	if a.web != nil {
		recorded = a.web.past
	} else { // the node starts
		recorded = past.New(a.cfg.Node, time.Now(), nil)
	}
	return append(recorded.Handlers(), admin.History.From(a.history), admin.ClusterSeries.From(a.clusterSeries))
}
