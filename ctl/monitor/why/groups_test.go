package why

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestSentencesAboutGroups(t *testing.T) {
	blockedBy := func(b info.GroupBlocker) admin.RingInfo {
		return admin.RingInfo{
			Groups: &info.Groups{Ordered: true, BlockedKeys: 2, BlockedMessages: 9},
			Keys:   &info.KeyReport{LongestBlocked: &info.Group{Key: new("ada"), Messages: 7, Blocker: &b}},
		}
	}
	longest := func(hidden bool) admin.RingInfo {
		keys := &info.KeyReport{Longest: []info.Group{{Key: new("a\x1b[2J"), Messages: 9}, {Key: new(""), Messages: 2}}}
		if hidden {
			keys.HideKeys()
		}
		return admin.RingInfo{GroupBy: "header:tenant", Groups: &info.Groups{Keys: 2}, Keys: keys}
	}
	late := &info.Groups{Ordered: true, BehindLate: 5}
	for want, ring := range map[string]admin.RingInfo{
		`by header:tenant, and the keys take turns. It has 2 keys. The longest, by ready messages: "a\x1b[2J" (9), the group without a key (2).`: longest(false),
		`messages: a hidden key (9), a hidden key (2).`: longest(true),
		`9 messages of 2 keys must wait for an earlier message. The longest is "ada", with 7 behind a message that consumer "w1" on b has held for 20 ms.`: blockedBy(
			info.GroupBlocker{State: info.BlockerUnacknowledged, Node: "b", ConsumerTag: "w1", HeldFor: 20}),
		`a message that is retried in 500 ms, after 3 failed attempts.`: blockedBy(info.GroupBlocker{State: info.BlockerDelayed, RetryIn: 500, Attempts: 3}),
		`waits until its dead letter is stored`:                         blockedBy(info.GroupBlocker{State: info.BlockerDeadLetter}),
		`holds back 5 messages until older ones have returned from a,`:  {Groups: late, Members: []admin.RingMember{{Node: "a", Holder: true}, {Node: "c"}}},
		`holds back 5 messages until older ones have returned from c,`:  {Groups: late, Members: []admin.RingMember{{Node: "c"}}},
		`yet to read the keys of 40 messages`:                           {Groups: &info.Groups{Unscanned: 40}},
		`The key is missing in 3 messages`:                              {Groups: &info.Groups{Keyless: 3}},
		`some keys share 4 groups`:                                      {Groups: &info.Groups{SharedGroups: 4}},
		`1 consumer with automatic acknowledgement`:                     {Groups: &info.Groups{Ordered: true}, Keys: &info.KeyReport{AutoAckConsumers: 1}},
		`2 consumers without a prefetch limit`:                          {Groups: &info.Groups{}, Keys: &info.KeyReport{UnlimitedConsumers: 2}},
		`xxx"… in a shared group (1)`: {
			Groups: &info.Groups{}, Keys: &info.KeyReport{Longest: []info.Group{{Key: new(strings.Repeat("x", 61)), Messages: 1, Shared: true}}},
		},
		`90 of 96 messages have "big" in the header "tenant".`: {
			Keys: &info.KeyReport{Dominant: &info.DominantHeader{Header: "tenant", Value: "big", Messages: 90, Sampled: 96}},
		},
	} {
		var text string
		for _, reason := range Explain(admin.ObjectName{VHost: "/", Name: "jobs"}, ring) {
			text += reason.Text + "\n"
		}
		if !strings.Contains(text, want) {
			t.Errorf("%s is missing in:\n%s", want, text)
		}
	}
}
