package backup

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

func TestWhichAddressesLeadElsewhere(t *testing.T) {
	own := ownListeners{
		addresses: map[string]string{"rabbit@a": "a:25672", "rabbit@b": "b:25672"},
		listeners: []info.Listener{
			{Node: "rabbit@a", Interface: "[::]", Port: 5672, Protocol: "amqp"},
			{Node: "rabbit@b", Interface: "127.0.0.1", Port: 5672, Protocol: "amqp"},
			{Node: "rabbit@a", Interface: "[::]", Port: 5671, Protocol: "amqp/ssl"},
			{Node: "rabbit@b", Interface: "10.0.0.2", Port: 5671, Protocol: "amqp/ssl"},
			{Node: "rabbit@a", Interface: "[::]", Port: 1883, Protocol: "mqtt"},
			{Node: "rabbit@b", Interface: "[::]", Port: 1883, Protocol: "mqtt"},
		},
	}
	for text, elsewhere := range map[string]bool{
		"amqp://": false, "amqp:///v": false, "amqp://localhost": false, "amqp://127.0.0.1": false,
		"amqp://old": true, "amqp://a": true, "amqp://localhost:1883": true, "amqp://localhost:5673": true, "amqps://localhost": true,
	} {
		u, err := parameter.ParseURI(text)
		must.Succeed(t, err)
		if got := own.leadsElsewhere(u); got != elsewhere {
			t.Errorf("%s leads elsewhere: %v", text, got)
		}
	}
}

// A node of 0.8.0 would ignore the hold, and run the shovel.
func TestClusterThatCannotHoldGetsNoHeldShovel(t *testing.T) {
	data, err := state.Encode(&state.SetParameter{
		Vhost: "/", Component: parameter.ComponentShovel, Name: "s", Held: true,
		Value: `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`,
	}, state.Request{})
	must.Succeed(t, err)
	shovel := catalog.Object{Kind: catalog.Parameter, VHost: "/", Name: "s", Detail: parameter.ComponentShovel, Commands: [][]byte{data}}
	for _, start := range []bool{false, true} {
		s := &objectSet{late: []catalog.Object{shovel}, attempt: &attempt{cluster: &cluster{info: admin.BackupClusterInfo{ID: "new"}}}}
		s.out.Backup, s.StartShovels = &archive.Backup{Cluster: "old"}, start
		must.Succeed(t, s.planForeignSources(t.Context()))
		leftOut := len(s.late) == 0 && strings.Contains(strings.Join(s.out.Losses, ""), "--start-shovels")
		runs := len(s.late) == 1 && !catalog.IsHeld(s.late[0]) && len(s.out.Losses) == 0
		if leftOut == start || runs != start {
			t.Errorf("with --start-shovels %v, the restore creates %d shovels, and reports %q", start, len(s.late), s.out.Losses)
		}
	}
}

func TestShovelThatAlreadyRunsInACopyIsNamed(t *testing.T) {
	shovel := func(name string, held bool) catalog.Object {
		data, err := state.Encode(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentShovel, Name: name, Held: held,
			Value: `{"src-uri":"amqp://other","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`,
		}, state.Request{})
		must.Succeed(t, err)
		return catalog.Object{Kind: catalog.Parameter, VHost: "/", Name: name, Detail: parameter.ComponentShovel, Commands: [][]byte{data}}
	}
	s := &objectSet{attempt: &attempt{cluster: &cluster{info: admin.BackupClusterInfo{ID: "new"}}}}
	s.out.Backup = &archive.Backup{Cluster: "old"}
	s.wanted = []catalog.Object{shovel("loaded", false), shovel("held", false)}
	s.present = []catalog.Object{shovel("loaded", false), shovel("held", true), shovel("own", false)}
	if running := s.runningCopies(); len(running) != 1 || running[0].Name != "loaded" {
		t.Errorf("the running copies are %v", running)
	}
}
