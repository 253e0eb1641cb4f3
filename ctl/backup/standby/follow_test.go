package standby

import (
	"slices"
	"testing"
	"time"

	"warren/ctl/backup/archive"
)

func TestFollowerRestsOnlyIfItsCopiesAreOutdatedAtOnce(t *testing.T) {
	// cut has a block of 64 MiB in a file of each round.
	cut := func(id string, rounds ...string) *archive.Backup {
		b := &archive.Backup{ID: id, Queues: make([]archive.Queue, 1)}
		for _, round := range rounds {
			b.Queues[0].Blocks = append(b.Queues[0].Blocks, archive.Block{File: round + "-000001.messages", Size: 64 << 20})
		}
		return b
	}
	const slow, short = 4 * time.Second, DefaultInterval / 10
	for name, c := range map[string]struct {
		before, now *archive.Backup
		took, want  time.Duration
	}{
		"first round":                {nil, cut("b", "b"), slow, short},
		"quick round":                {cut("b", "a"), cut("c", "a"), time.Second, 2 * time.Second},
		"long backlog":               {cut("b", "a", "b"), cut("c", "b", "c"), slow, short},
		"backlog that turns over":    {cut("b", "a", "b"), cut("c", "a", "c"), slow, 2 * time.Second},
		"larger one that turns over": {cut("b", "b", "b", "b"), cut("c", "c"), slow, DefaultInterval},
	} {
		if got := pauseAfter(c.took, DefaultInterval, c.now.ObsoletedBytes(c.before)); got != c.want {
			t.Errorf("%s: the pause is %v, want %v", name, got, c.want)
		}
	}
}

func TestFollowerLogsALastingFailureOnce(t *testing.T) {
	lines := []string{
		"read tcp 10.0.1.1:55242->10.0.0.1:25672: i/o timeout",
		"read tcp 10.0.1.1:58198->10.0.0.1:25672: i/o timeout",
		"read tcp 10.0.1.1:58200->10.0.0.1:25672: connection reset by peer",
	}
	var printed []string
	f := &follower{o: FollowOptions{Print: func(text string) { printed = append(printed, text) }}}
	for _, line := range lines {
		f.sayNew(line)
	}
	if want := []string{lines[0], lines[2]}; !slices.Equal(printed, want) {
		t.Errorf("the log has %q, want %q", printed, want)
	}
}
