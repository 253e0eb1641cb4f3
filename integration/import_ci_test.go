//go:build ci

package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// TestCrashInAnImport: a node that is killed while it imports has all of the file afterwards, or nothing.
func TestCrashInAnImport(t *testing.T) {
	t.Parallel()
	const queues = 500
	c := cluster.Start(t, 1)
	for round := range 2 {
		var text bytes.Buffer
		fmt.Fprintf(&text, `{"vhosts":[{"name":"v%d"}],"queues":[`, round)
		for i := range queues {
			fmt.Fprintf(&text, `{"name":"q%d","vhost":"v%d","durable":true},`, i, round)
		}
		text.Truncate(text.Len() - 1)
		text.WriteString(`]}`)
		name := filepath.Join(t.TempDir(), "definitions.json")
		if err := os.WriteFile(name, text.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.Tool("rabbitmqctl", 1, "import_definitions", name)
		}()
		time.Sleep(time.Duration(60+60*round) * time.Millisecond) // another moment in each round
		c.Kill(1)
		<-done
		c.StartNode(1)
		want, vhost := 0, fmt.Sprintf("v%d", round)
		if strings.Contains(c.Ctl(1, "-s", "list_vhosts", "name"), vhost) {
			want = queues
		}
		if n := strings.Count(c.Tool("rabbitmqctl", 1, "-s", "list_queues", "-p", vhost, "name").Stdout, "\n"); n != want {
			t.Errorf("round %d: %d queues are there, want %d of %d", round, n, want, queues)
		}
	}
}

// Only one import may take effect, since the first node serves clients while the others would still be importing.
func TestNodesThatStartTogetherImportUnchangedDefinitionsOnce(t *testing.T) {
	t.Parallel()
	queues := make([]string, 300)
	for i := range queues {
		queues[i] = fmt.Sprintf(`{"name":"q%d","vhost":"/","durable":true}`, i)
	}
	file := filepath.Join(t.TempDir(), "definitions.json")
	if err := os.WriteFile(file, []byte(`{"vhosts":[{"name":"/"}],"queues":[`+strings.Join(queues, ",")+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.StartConfigured(t, 3, "load_definitions = "+file+"\ndefinitions.skip_if_unchanged = true")
	if imports := strings.Count(c.Log(1)+c.Log(2)+c.Log(3), `"definitions imported"`); imports != 1 {
		t.Errorf("the definitions were imported %d times", imports)
	}
}
