package analysis

import (
	"slices"
	"testing"

	"warren/ctl/admin"
	"warren/metadata/state"
)

func TestFates(t *testing.T) {
	from, _ := metadata(t).Queue("/", "from")
	id := from.ID
	deletion := func(d state.Deletion) state.Command { return &state.DeleteQueue{Vhost: "/", Name: "from", Keep: &d} }
	erasure := func(scope state.ErasureScope) state.Command { return &state.ForgetRemoved{Scope: scope, Until: 9} }
	for name, c := range map[string]struct {
		command state.Command
		want    *admin.QueueFate
	}{
		"purged":                  {&state.DatePurge{Queue: id, At: 5}, nil},
		"deleted and not kept":    {&state.DeleteQueue{Vhost: "/", Name: "from"}, nil},
		"deleted empty":           {deletion(state.Deletion{At: 7, Counted: true}), &admin.QueueFate{ID: id, DeletedAt: 7, Empty: true}},
		"deleted uncounted":       {deletion(state.Deletion{At: 7}), &admin.QueueFate{ID: id, DeletedAt: 7}},
		"with transient messages": {deletion(state.Deletion{At: 7, Counted: true, Transient: 1}), &admin.QueueFate{ID: id, DeletedAt: 7}},
		"destroyed":               {&state.DeleteQueue{Vhost: "/", Name: "from", Permanent: true}, &admin.QueueFate{ID: id, Destroyed: true}},
		"erased by ID":            {erasure(state.ErasureScope{Vhost: "/", Queue: id}), &admin.QueueFate{ID: id, ErasedUntil: 9}},
		"erased by name":          {erasure(state.ErasureScope{Vhost: "/", Name: "from", Queue: id + 1}), &admin.QueueFate{ID: id, ErasedUntil: 9}},
		"erased with its vhost":   {erasure(state.ErasureScope{Vhost: "/"}), &admin.QueueFate{ID: id, ErasedUntil: 9}},
		"another queue is erased": {erasure(state.ErasureScope{Vhost: "/", Queue: id + 1}), nil},
	} {
		const unborn = 1 << 40 // a queue of a backup that is newer than the cluster's disks
		want := []admin.QueueFate{{ID: unborn, Lost: true}}
		if c.want != nil {
			want = append(want, *c.want)
		}
		got := Fates(metadata(t, c.command), []admin.BackedUpQueue{{ID: unborn, VHost: "other"}, {ID: id, VHost: "/", Name: "from"}})
		if !slices.Equal(got, want) {
			t.Errorf("%s: the fates are %+v, want %+v", name, got, want)
		}
	}
}
