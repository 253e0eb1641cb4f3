package floor

import (
	"strings"
	"testing"
)

func voters(releases ...Release) (all Members) {
	for i, r := range releases {
		all = append(all, Member{Name: string(rune('a' + i)), Voter: true, Release: r})
	}
	return all
}

func TestOnlyAStoppedClusterIsConverted(t *testing.T) {
	for name, tc := range map[string]struct {
		members Members
		want    bool
	}{
		"a single node":                  {voters(Current), true},
		"two of three":                   {voters(Current, Current, Unknown), true},
		"one of two":                     {voters(Current, Unknown), false},
		"the previous release is heard":  {voters(Current, Current, Previous), false},
		"an older release is heard":      {voters(Current, Current, TooOld), false},
		"a member without a vote is old": {append(voters(Current), Member{Name: "x", Release: Previous}), false},
		"only voters make the majority":  {append(voters(Current, Unknown), Member{Name: "x", Release: Current}), false},
		"the members are unknown":        {nil, false},
	} {
		if got := tc.members.MayConvert(); got != tc.want {
			t.Errorf("%s: MayConvert is %v", name, got)
		}
	}
}

func TestTheMissingStepIsNamed(t *testing.T) {
	skipped := voters(Current, Previous)
	skipped[0].BlocksFlags = true
	for _, tc := range []struct {
		members Members
		below   bool
		want    string
	}{
		{voters(Current, TooOld, TooOld), false, "runs on b, c: upgrade all nodes to 0.8.0 first"},
		{voters(Current, Previous), true, "disabled: run 'rabbitmqctl -n b enable_feature_flag all', or stop all nodes"},
		{skipped, true, "start a with release 0.8.0, then run"},
		{voters(Current, Previous), false, ""},
		{voters(Current, Current), true, ""},
	} {
		if got := tc.members.MissingStep(tc.below); !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%v, below %v: got %q, want %q", tc.members, tc.below, got, tc.want)
		}
	}
}
