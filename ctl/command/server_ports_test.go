package command

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"

	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/freeport"
	"warren/ctl/server/launch"
	"warren/dataplane/broker/config"
)

func TestMemberKeepsItsPort(t *testing.T) {
	const self, other = `{"node": "a@one", "address": "one:7"}`, `{"node": "a@two", "address": "two:9"}`
	byVariable := config.Internode{Listen: config.Listener{Port: 8}, PortVariable: config.DistPortVariable}
	behindGateway := byVariable
	behindGateway.Address = "one:7"
	for name, c := range map[string]struct {
		members, lastAddress string
		in                   config.Internode
		port                 uint16
		warnings             int
	}{
		"alone":                      {self, "", byVariable, 8, 0},
		"member":                     {self + "," + other, "", byVariable, 7, 1},
		"any port":                   {self + "," + other, "", config.Internode{Listen: config.Listener{AnyPort: true}}, 7, 0},
		"spare port":                 {self + "," + other, "", config.Internode{Listen: config.Listener{Port: 25672}, SparePort: 8}, 7, 0},
		"moved by a key":             {self + "," + other, "", config.Internode{Listen: config.Listener{Port: 8}}, 8, 0},
		"behind a gateway":           {self + "," + other, "127.0.0.1:8", behindGateway, 8, 0},
		"behind a gateway, upgraded": {self + "," + other, "", behindGateway, 25672, 1},
	} {
		s := launch.Config{Node: "a@one", DataDir: t.TempDir(), Config: &config.Config{Internode: c.in}}
		err := os.WriteFile(filepath.Join(s.DataDir, "members"), []byte(`{"members": [`+c.members+`]}`), 0o600)
		if err == nil && c.lastAddress != "" {
			err = locate.StoreEntry(locate.Entry{Node: s.Node, DataDir: s.DataDir, Address: c.lastAddress})
		}
		if err != nil {
			t.Fatal(err)
		}
		warnings := keepMembersPort(&s)
		if in := s.Config.Internode; in.Listen != (config.Listener{Port: c.port}) || in.SparePort != 0 || len(warnings) != c.warnings {
			t.Errorf("%s: %+v with the warnings %v", name, in, warnings)
		}
	}
}

func TestSparePortIsTakenOnlyIfTheDefaultIsInUse(t *testing.T) {
	var held freeport.Reservations
	defer held.Release()
	usual := config.Listener{Host: "127.0.0.1"}
	var err error
	if usual.Port, err = held.Reserve(usual.Host); err != nil {
		t.Fatal(err)
	}
	chosen := func() uint16 {
		s := launch.Config{Log: slog.New(slog.DiscardHandler), Config: &config.Config{Internode: config.Internode{Listen: usual, SparePort: 8}}}
		if err := choosePorts(&s, &held); err != nil {
			t.Fatal(err)
		}
		return s.Config.Internode.Listen.Port
	}
	if port := chosen(); port != usual.Port {
		t.Errorf("beside a free port, the node takes %d", port)
	}
	ln, err := net.Listen("tcp", usual.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if port := chosen(); port != 8 {
		t.Errorf("beside a listener, the node takes %d", port)
	}
}
