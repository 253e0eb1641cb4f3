package doctor

import (
	"slices"
	"testing"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestFindingsAboutGroups(t *testing.T) {
	for groups, want := range map[*info.Groups][]string{
		nil:                              nil,
		{Keys: 9, BlockedMessages: 1000}: nil,
		{Keys: 9, SharedGroups: 2}:       {"groups_shared"},
		{Ordered: true, BehindLate: 5}:   {"groups_await_backlog"},
	} {
		e := &examination{Facts: Facts{Figures: map[uint64]info.Figures{1: {Groups: groups}}}}
		e.Outlook.Queues = []*state.Queue{{ID: 1, Vhost: "/", Name: "jobs"}}
		e.checkGroups()
		var got []string
		for _, f := range e.found {
			got = append(got, f.Kind)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v: the findings are %v, want %v", groups, got, want)
		}
	}
}
