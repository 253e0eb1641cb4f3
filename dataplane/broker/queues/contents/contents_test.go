package contents

import (
	"reflect"
	"testing"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestOfQueue(t *testing.T) {
	type change = func(*state.Queue)
	away := func(q *state.Queue) { q.Members[1].State = state.MemberAway }
	promoted := func(q *state.Queue) { q.LastLossEpoch = 2 }
	holder := func(q *state.Queue) { q.LastLossEpoch, q.Members[1].Holder = 2, true }
	stream := func(q *state.Queue) { q.Type = state.Stream }
	quarantined := func(q *state.Queue) { q.LateEnds, q.LateSalvaged = []state.LateEnd{{Messages: 9}}, 2 }
	late := func(l state.LateCopy) change { return func(q *state.Queue) { q.LateCopies = []state.LateCopy{l} } }
	whole := info.Figures{Known: true, Messages: 100}
	lacking := info.Figures{Known: true, Messages: 100, Lost: 2000, LostPositions: "1-2000"}
	uncounted := info.Figures{Known: true, Messages: 100, LostMore: true}
	inDoubt := info.Figures{Known: true, Messages: 100, Lost: 7, InDoubt: 7}
	b := []string{"b"}
	present, missing, unknown := Contents{Present: 100}, Contents{Present: 100, Missing: 2000, WaitsFor: b}, Contents{Present: 100, Unknown: true, WaitsFor: b}
	for name, c := range map[string]struct {
		changes []change
		figures info.Figures
		want    Contents
	}{
		"a mirror is away":                 {[]change{away}, whole, present},
		"a holder is away":                 {[]change{holder, away}, lacking, missing},
		"a holder is giving back":          {[]change{holder}, lacking, missing},
		"a holder has given all back":      {[]change{holder}, whole, present},
		"a holder, and an uncounted loss":  {[]change{holder, away}, uncounted, unknown},
		"a holder, and a silent master":    {[]change{holder}, info.Figures{}, Contents{Unknown: true, WaitsFor: b}},
		"lost for good":                    {[]change{promoted}, lacking, present},
		"lost for good, and uncounted":     {[]change{promoted}, uncounted, present},
		"lost for good, and a mirror away": {[]change{promoted, away}, lacking, present},
		"damage, and a mirror is away":     {[]change{away}, lacking, missing},
		"damage, and all were searched":    {nil, lacking, present},
		"damage at unknown positions":      {[]change{away}, uncounted, present},
		"damage, and a new member":         {[]change{away, func(q *state.Queue) { q.Members[1].JoinIndex = 0 }}, lacking, present},
		"quarantined":                      {[]change{quarantined}, inDoubt, Contents{Present: 100, Quarantined: 7}},
		"quarantined from a stream":        {[]change{quarantined, stream}, inDoubt, present},
		"a late copy is away":              {[]change{away, late(state.LateCopy{Node: "b"})}, whole, unknown},
		"a late copy was compared":         {[]change{late(state.LateCopy{Node: "b"})}, whole, present},
		"a late end was never confirmed":   {[]change{away, late(state.LateCopy{Node: "b", NoPowerLoss: true})}, whole, present},
		"only one copy was compared":       {[]change{away, late(state.LateCopy{Node: "b", NoPowerLoss: true, Alone: true})}, whole, unknown},
		"a late copy was behind":           {[]change{away, late(state.LateCopy{Node: "b", NoPowerLoss: true, Alone: true, Behind: true})}, whole, present},
		"a late copy has lost its place":   {[]change{late(state.LateCopy{Node: "down"})}, whole, Contents{Present: 100, Unknown: true, WaitsFor: []string{"down"}}},
	} {
		q := &state.Queue{Durable: true, Status: state.QueueRunning, Master: "a", Members: []state.Member{
			{Node: "a", JoinIndex: 1, State: state.MemberUp, Synchronised: true}, {Node: "b", JoinIndex: 2, State: state.MemberUp},
		}}
		for _, change := range c.changes {
			change(q)
		}
		got := OfQueue(q, []*state.Node{{Name: "down", Status: state.NodeDown}}, c.figures)
		if len(got.WaitsFor) == 0 {
			got.WaitsFor = nil
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestQuarantinedMessagesReturnOnlyFromAKeeper(t *testing.T) {
	s, a := Sources{Quarantined: 7}, Account{Known: true}
	if c := Of(s.WithKeepers(nil), a); c.MayGrow() {
		t.Errorf("without a keeper, %s", c.DescribeReturning())
	}
	if got := Of(s.WithKeepers([]string{"b"}), a).DescribeReturning(); got != "7 messages may still return from b" {
		t.Errorf("with a keeper, %s", got)
	}
}

func TestUnknownIsNeverDescribedAsZero(t *testing.T) {
	for want, c := range map[string]Contents{
		"an unknown number of messages may still return from a or b":                 {Unknown: true, WaitsFor: []string{"a", "b"}},
		"1 message and an unknown number of others may still return from quarantine": {Unknown: true, Quarantined: 1},
	} {
		if got := c.DescribeReturning(); got != want || !c.MayGrow() {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
