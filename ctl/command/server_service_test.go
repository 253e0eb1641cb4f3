package command

import (
	"os"
	"path/filepath"
	"testing"

	"warren/ctl/server/launch"
)

func TestRabbitMQServerDoesNotTakeTheServicesName(t *testing.T) {
	service := t.TempDir()
	if err := os.WriteFile(filepath.Join(service, "node"), []byte(`{"node": "rabbit@host"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		node, serviceDir, flag, base string
		asWarren, refused            bool
	}{
		"the service's node": {node: "rabbit@host", serviceDir: service, refused: true},
		"another node":       {node: "test@host", serviceDir: service},
		"no service":         {node: "rabbit@host", serviceDir: t.TempDir()},
		"--data":             {node: "rabbit@host", serviceDir: service, flag: "/elsewhere"},
		"a fixture's base":   {node: "rabbit@host", serviceDir: service, base: "/elsewhere"},
		"warren server":      {node: "rabbit@host", serviceDir: service, asWarren: true},
	} {
		env := Env{asRabbitMQServer: !c.asWarren, Getenv: func(string) string { return c.base }}
		if err := refuseServicesName(launch.Config{Node: c.node}, c.serviceDir, c.flag, env); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
