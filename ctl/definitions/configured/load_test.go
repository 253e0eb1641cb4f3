package configured

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
)

func TestDirectoryIsLoadedInOrderAndMarked(t *testing.T) {
	cfg := config.Default()
	cfg.Definitions = filepath.Join(t.TempDir(), "[site]") // a name, not a pattern
	if err := os.Mkdir(cfg.Definitions, 0o700); err != nil {
		t.Fatal(err)
	}
	load := func(name, text string) ([]admin.Definition, error) {
		if err := os.WriteFile(filepath.Join(cfg.Definitions, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Load(t.Context(), cfg)
	}
	one, _ := load("b.json", `{"vhosts":[{"name":"second"}]}`)
	two, err := load("a.json", `{"vhosts":[{"name":"first"}]}`)
	if err != nil || len(one) != 1 || len(two) != 2 || !strings.Contains(two[0].JSON, "first") {
		t.Fatalf("%v, and then %v, %v", one, two, err)
	}
	if NewFile(one, cfg, "n").hash == NewFile(two, cfg, "n").hash {
		t.Error("other definitions have the same mark")
	}
	if _, err := load("c.json", "{"); err == nil || !strings.Contains(err.Error(), "c.json") {
		t.Errorf("a damaged file gives %v", err)
	}
}
