package simulation

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/catalog"
	snap "warren/dataplane/mirror/snapshot"
)

// Shovels and upstreams would move messages before the queues have their own.
func TestRestoreCreatesShovelsAndUpstreamsLast(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		c.fill(c.Nodes[0], "q", 3)
		must(t, c.Nodes[0].importFile([]byte(`{"parameters":[
			{"vhost":"/","component":"shovel","name":"s","value":{"src-uri":"amqp://","src-queue":"idle","dest-uri":"amqp://","dest-queue":"q"}},
			{"vhost":"/","component":"federation-upstream","name":"u","value":{"uri":"amqp://"}}]}`)))
		dir := t.TempDir()
		tool{node: c.Nodes[0], dir: dir}.create()
		c.close()

		var mu sync.Mutex
		var steps []string
		n := serving(t, 2, 1).Nodes[0]
		tool{n, dir, func(_ string, args any) {
			mu.Lock()
			defer mu.Unlock()
			if r, ok := args.(snap.RestoreRequest); ok && r.Step == snap.StepWrite {
				steps = append(steps, "messages")
			} else if file, ok := args.(admin.BackupDefinitions); ok && !file.DryRun {
				objects, _ := catalog.Unpack(file.Packed) // the node reports bad ones
				for _, o := range objects {
					if o.Kind == catalog.Queue && o.Name == "q" || o.Kind == catalog.Parameter {
						steps = append(steps, cmp.Or(o.Detail, o.Name))
					}
				}
			}
		}}.restore(backup.RestoreOptions{})
		if want := []string{"q", "messages", "federation-upstream", "shovel"}; !slices.Equal(steps, want) {
			t.Errorf("the restore sent %q, want %q", steps, want)
		}
		n.holdsNumbers("q", 0, 3)
	})
}

// importFile does what import_definitions does.
func (n *Node) importFile(text []byte) error {
	packed, err := admin.PackDefinitions(text)
	if err != nil {
		return err
	}
	return n.Ask(func(ctx context.Context, n admin.Node) error {
		report, err := admin.ApplyDefinitions.Ask(ctx, n, admin.DefinitionsFile{Packed: packed})
		if err == nil && !report.Imported {
			err = admin.Errorf(admin.CodeRefused, "%v", report.Lines)
		}
		return err
	})
}
