package events

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

const self = brokertest.Self

func up(node string, incarnation uint64) state.Command {
	return &state.NodeUp{Node: node, Incarnation: incarnation, Versions: state.Versions{Features: state.SupportedFeatures()}}
}

func down(node string, incarnation uint64) state.Command {
	return &state.NodesDown{Nodes: []state.DownNode{{Node: node, Incarnation: incarnation, Reason: state.ReasonFailure, Fenced: true}}}
}

// What each change becomes: events, counts, and lines in the log of the node that leads and whose name is rabbit@a.
func TestChanges(t *testing.T) {
	m := brokertest.NewMetadata(t, "b")
	var events, deeds []string
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if slices.Contains([]string{slog.TimeKey, "queue", "epoch", "view", "vhost"}, a.Key) {
			return slog.Attr{}
		}
		return a
	}}))
	m.Follow(func(_ uint64, changes []state.Change) {
		LogChanges(logger, self, func() bool { return true }, changes)
		for _, c := range changes {
			if d, ok := queueCounter(c, self); ok {
				deeds = append(deeds, d.String())
			}
			publishChange(c, func(name string, fields ...any) {
				if n := len(fields); n > 0 && fields[n-1] == "b" { // which node, where that matters
					name += "=b"
				}
				events = append(events, name)
			})
		}
	})
	var id uint64
	member := func() state.Member { m, _ := m.Queue(id).Member("b"); return m }
	binding := state.Binding{Vhost: "/", Source: "amq.direct", Destination: "q", Kind: state.KindQueue, RoutingKey: "k"}
	for _, step := range []struct {
		name               string
		do                 func()
		events, deeds, log string
	}{
		{"declare", func() { id = m.Declare("q", self).ID }, "queue.created", "queue_created", ""},
		{"a policy asks for a mirror", func() { m.SetPolicy("^q", `{"ha-mode":"all"}`) },
			"policies.changed queue.policy.updated queue.mirror.added=b", "", ""},
		{"it is synchronised", func() { m.Mirror(id, "b") }, "queue.mirror.synchronised=b", "", `level=INFO msg="mirror is synchronised" peer=b`},
		{"it lost something", func() {
			m.Must(&state.MirrorUnsynchronised{Queue: id, Node: "b", Incarnation: 1, JoinIndex: member().JoinIndex})
		}, "", "", `level=WARN msg="mirror is no longer synchronised" peer=b`},
		{"again", func() { m.Mirror(id, "b") }, "queue.mirror.synchronised=b", "", `level=INFO msg="mirror is synchronised" peer=b`},
		{"the master dies", func() { m.Must(down(self, 1)) }, "node.down queue.promoted", "", ""},
		{"the last copy dies", func() { m.Must(down("b", 1)) }, "node.down=b queue.down=b", "",
			`level=ERROR msg="queue is down" master=b synchronised=[b]`},
		{"both return", func() { m.Must(up(self, 2)); m.Must(up("b", 1<<10)) }, "node.up node.up=b", "", ""},
		{"one restarts before it is missed", func() { m.Must(up("b", 1<<11)) }, "node.up=b", "", ""},
		{"the last copy goes on", func() {
			m.Must(&state.RecoverQueue{Queue: id, Epoch: m.Queue(id).Epoch, Node: "b", Incarnation: 1 << 11})
		}, "queue.running=b", "", `level=INFO msg="queue is running again" master=b lossy=false`},
		{"the master moves here", func() {
			m.Mirror(id, self)
			m.Must(&state.TransferMaster{Queue: id, Epoch: m.Queue(id).Epoch, To: self})
		}, "queue.mirror.synchronised queue.promoted=b", "queue_promoted", ""},
		{"maintenance", func() { m.Must(&state.SetDraining{Node: "b", On: true}) }, "node.draining=b", "", ""},
		{"delete", func() { m.Must(&state.DeleteQueue{Vhost: "/", Name: "q"}) }, "queue.deleted", "queue_deleted", ""},
		{"a node is forgotten", func() { m.Declare("only", "b"); m.Must(down("b", 1<<11)); m.Must(&state.ForgetNode{Node: "b"}) },
			"queue.created=b node.down=b queue.down=b queue.deleted=b node.deleted=b", "",
			`level=ERROR msg="queue is down" master=b synchronised=[b]` + "\n" +
				`level=WARN msg="queue deleted: its only copy was on a node that was forgotten" peer=b`},
		{"exchange", func() { m.Must(&state.DeclareExchange{Vhost: "/", Name: "e", Type: "direct"}) }, "exchange.created", "", ""},
		{"no exchange", func() { m.Must(&state.DeleteExchange{Vhost: "/", Name: "e"}) }, "exchange.deleted", "", ""},
		{"binding", func() { m.Declare("q", self); m.Must(&state.Bind{Binding: binding}) }, "queue.created binding.created", "queue_created", ""},
		{"no binding", func() { m.Must(&state.Unbind{Binding: binding}) }, "binding.deleted", "", ""},
		{"virtual host", func() { m.Must(&state.AddVhost{Name: "v"}); m.Must(&state.DeleteVhost{Name: "v"}) }, "vhost.created exchange.created exchange.deleted vhost.deleted", "", ""},
		{"user", func() { m.Must(&state.PutUser{User: state.User{Name: "u"}}); m.Must(&state.DeleteUser{Name: "u"}) }, "users.changed user.deleted", "", ""},
	} {
		events, deeds = nil, nil
		log.Reset()
		step.do()
		slices.Sort(events)
		events = slices.Compact(events)
		want := strings.Fields(step.events)
		slices.Sort(want)
		if got := strings.TrimSpace(log.String()); !slices.Equal(events, want) || strings.Join(deeds, " ") != step.deeds || got != step.log {
			t.Errorf("%s: events %q, counted %q, log %q", step.name, events, deeds, got)
		}
	}
}

// One node logs each line: another one, which neither leads nor has the master, logs nothing.
func TestOneNodeLogs(t *testing.T) {
	m := brokertest.NewMetadata(t, "b")
	var log bytes.Buffer
	m.Follow(func(_ uint64, changes []state.Change) {
		LogChanges(slog.New(slog.NewTextHandler(&log, nil)), "c", func() bool { return false }, changes)
	})
	m.SetPolicy("^q", `{"ha-mode":"all"}`)
	m.Declare("q", "b", self)
	m.Declare("only", "b")
	m.Must(down(self, 1))
	m.Must(down("b", 1))
	m.Must(&state.ForgetNode{Node: "b"})
	if log.Len() > 0 {
		t.Errorf("it logs %s", log.String())
	}
}

// Who watches gets what happens from then on, and connections are counted whether anybody watches or not.
func TestStream(t *testing.T) {
	register := traffic.NewRegistry()
	s := New(self, register)
	s.ClientEvent("connection.created", func() []any { return []any{"name", "before"} })
	full := errors.New("the watcher has enough")
	var got []string
	watching := make(chan error)
	go func() {
		watching <- s.Watch(context.Background(), func(e Event) error {
			if e.At.IsZero() || e.Missed != 0 {
				t.Errorf("event %+v", e)
			}
			got = append(got, e.Name+fmt.Sprint(e.Fields))
			if len(got) == 3 {
				return full
			}
			return nil
		})
	}()
	brokertest.Until(t, "the watcher", s.feed.HasFollowers)
	s.ClientEvent("connection.closed", func() []any { return []any{"name", "c", "port", 7} })
	s.ClientEvent("user.authentication.success", func() []any { return nil })
	s.Apply(state.Change{Kind: state.QueueCreated, Queue: &state.Queue{Name: "q", Vhost: "/", Master: self}})
	if err := <-watching; !errors.Is(err, full) {
		t.Errorf("the watcher ended with %v", err)
	}
	want := []string{"connection.closed[{name c} {port 7}]", "user.authentication.success[]",
		"queue.created[{name q} {vhost /} {durable false} {auto_delete false} {exclusive false} {arguments {[] false 0}} {owner_pid } " +
			"{type classic} {user_who_performed_action rmq-internal} {node rabbit@a}]"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("events %q, want %q", got, want)
	}
	counts := register.Messages(register.Node)
	for _, d := range []info.Operation{info.ConnectionCreated, info.ConnectionClosed, info.QueueCreated} {
		if n := counts.Count(d); n != 1 {
			t.Errorf("%v counted %d times", d, n)
		}
	}
}
