package simulation

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// Two clusters are compared by every field of their snapshots of the metadata, found by reflection. So a new field is
// compared without a change here, and a test that never sets it fails.

// ofOneCluster are the fields that a backup leaves out, because they are about one cluster's nodes, connections or
// history. Add a field here only if no application can tell that it is gone.
var ofOneCluster = strings.Fields(`
	snapshot.Index snapshot.ClusterID snapshot.ClusterName snapshot.Nodes snapshot.Sessions snapshot.Features
	snapshot.LastQueue snapshot.Forgotten snapshot.Calendar Vhost.PolicyVersion Vhost.ObjectVersion replay.Owner
	Queue.ID Queue.Exclusive Queue.Owner Queue.HadConsumers Queue.Status Queue.Master Queue.Epoch Queue.ViewVersion
	Queue.Members Queue.LastSynchronised Queue.Unwritten Queue.Written Queue.LastLossEpoch Queue.Voters Queue.Reserve
	Queue.LateCopies Queue.FormerLateCopies Queue.LateEnds Queue.LateSalvaged Queue.Missed Queue.GivenBack Queue.GiveBackNode
	Queue.Purge Queue.PendingAutoSyncMirrors
	Queue.Empty Queue.Recovered Queue.Sources Queue.Torn Queue.Fallbacks Queue.MasterForgotten Queue.Altered
	Parameter.Version Parameter.Runner Parameter.Term Parameter.PreviousRunnerMayRun Parameter.Crashes Parameter.OnTrial
	Parameter.Sources Queue.Incomplete Parameter.Site Position.Source snapshot.Expired
	Queue.Undeletions Queue.UndeletedEpoch snapshot.Destroyed snapshot.Tombstones
	Queue.LossyPromotion Queue.PromotionUndo Queue.SparedUntil Queue.PurgedAt snapshot.Erasures snapshot.Finished
	snapshot.FinalPurges`)

// seldomSet are fields that are compared, but that random clusters do not set. Package catalog has a test of replays.
var seldomSet = strings.Fields(`snapshot.Replays Exchange.OperatorPolicy Exchange.HasOperator Parameter.FormerBindings Parameter.Held`)

// metadataNow replays the node's Raft log.
func (n *Node) metadataNow() *state.State {
	t := n.c.t
	t.Helper()
	n.c.await(mending, n.Name()+" has caught up", func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.BackupCluster.Ask(ctx, a, admin.None{})
			return err
		})
	})
	n.disk.mu.Lock()
	stored := n.disk.metadata[dataDir+"/raft"].clone()
	n.disk.mu.Unlock()
	s, from := state.New(), uint64(0)
	if len(stored.snaps) > 0 {
		var err error
		s, err = state.Load(stored.snaps[0].data)
		must(t, err)
		from = stored.snaps[0].meta.Index
	}
	for _, entry := range stored.logs {
		if entry.Index > from && entry.Type == raft.LogCommand {
			s.Apply(entry.Index, entry.Data)
		}
	}
	return s
}

// inventory is the metadata as lines of text, one for each record.
type inventory struct {
	lines map[string]bool
	set   map[string]bool // the fields that are not zero in some record
}

func snapshotOf(s *state.State) reflect.Value { return reflect.ValueOf(s.Image()).Elem().Field(0) }

// inventoryOf leaves out exclusive queues with their bindings, the records of warren backup, and the cluster's name.
func inventoryOf(s *state.State) inventory {
	inv := inventory{map[string]bool{}, map[string]bool{}}
	inv.eachField(snapshotOf(s), func(name string, table reflect.Value) {
		records := []reflect.Value{table}
		if table.Kind() == reflect.Slice {
			records = nil
			for i := range table.Len() {
				records = append(records, table.Index(i))
			}
		}
		for _, record := range records {
			line := name + " " + inv.text(record)
			if !strings.Contains(line, `"exclusive`) && !strings.Contains(line, admin.BackupParameters) {
				inv.lines[line] = true
			}
		}
	})
	for _, p := range s.AllParameters() { // Parameter.Site is empty in the cluster that it names
		inv.lines[fmt.Sprintf("site of %q in %q: %s", p.Name, p.Vhost, s.SiteOf(p))] = true
	}
	return inv
}

func (inv inventory) eachField(v reflect.Value, f func(name string, field reflect.Value)) {
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if path := v.Type().Name() + "." + name; !slices.Contains(ofOneCluster, path) {
			field := v.Field(i)
			empty := field.IsZero() || field.Kind() == reflect.Slice && field.Len() == 0
			inv.set[path] = inv.set[path] || !empty
			f(name, field)
		}
	}
}

func (inv inventory) text(v reflect.Value) string {
	var parts []string
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return inv.text(v.Elem())
	case v.Kind() == reflect.Struct:
		inv.eachField(v, func(name string, field reflect.Value) { parts = append(parts, name+":"+inv.text(field)) })
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return fmt.Sprintf("%q", v.Bytes())
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, inv.text(v.Index(i)))
		}
	default:
		return fmt.Sprintf("%#v", v)
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// unset lists the fields that no record has set, so that a comparison would say nothing about them.
func (inv inventory) unset() (fields []string) {
	for _, path := range slices.Sorted(maps.Keys(inv.set)) {
		if !inv.set[path] && !slices.Contains(seldomSet, path) {
			fields = append(fields, path)
		}
	}
	return fields
}

// without lists the records that another inventory lacks.
func (inv inventory) without(other inventory) (lines []string) {
	for _, line := range slices.Sorted(maps.Keys(inv.lines)) {
		if !other.lines[line] {
			lines = append(lines, line)
		}
	}
	return lines
}

// contents are the messages of the durable queues, by virtual host and name.
type contents map[[2]string][]admin.PeekedMessage

func (n *Node) peekAll(vhost, queue string) (all []admin.PeekedMessage) {
	n.c.t.Helper()
	n.c.await(mending, fmt.Sprintf("queue %q can be read", queue), func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) (err error) {
			const most = 1000
			all = nil
			for from := 0; err == nil && len(all) == from; from += most {
				var page []admin.PeekedMessage
				page, err = admin.Peek.All(ctx, a, admin.PeekQuery{VHost: vhost, Name: queue, Offset: from, Count: most, Truncate: 1 << 20})
				all = append(all, page...)
			}
			return err
		})
	})
	return all
}

func (n *Node) contents() contents {
	n.c.t.Helper()
	all := contents{}
	for _, q := range n.metadataNow().Queues() {
		if q.Durable && !q.Exclusive {
			all[[2]string{q.Vhost, q.Name}] = n.peekAll(q.Vhost, q.Name)
		}
	}
	return all
}
