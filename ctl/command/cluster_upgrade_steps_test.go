package command

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// An upgrade names the queues that keep it waiting, while it waits and when it gives up.
func TestUpgradeNamesQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), upgradeStepLimit)
		defer cancel()
		began, said := time.Now(), ""
		err := awaitMirrors(ctx, func(format string, args ...any) {
			if said != "" || time.Since(began) > 2*mirrorWaitNoticeAfter {
				t.Errorf("said after %v", time.Since(began))
			}
			said = fmt.Sprintf(format, args...)
		}, "rabbit@a", func() ([]admin.QueueName, error) { return make([]admin.QueueName, 11), nil })
		for _, text := range []string{said, fmt.Sprint(err)} {
			if !strings.Contains(text, "'' in vhost ''") || !strings.Contains(text, "and 1 more") || !strings.Contains(text, "sync_queue") {
				t.Errorf("the queues are not named: %s", text)
			}
		}
		if err := awaitMirrors(t.Context(), nil, "rabbit@a", func() ([]admin.QueueName, error) { return nil, nil }); err != nil {
			t.Error(err)
		}
	})
}

func TestUpgradeDoesNotWaitForAStandIn(t *testing.T) {
	f := &fakeNode{vhosts: []string{"/"}}
	mirrors := []info.PID{{Node: "rabbit@c"}}
	f.queues = []info.Queue{{Name: "behind", VHost: "/", Mirrors: mirrors}, {Name: "busy", VHost: "/", Mirrors: mirrors, StandIns: []string{"rabbit@c"}}}
	lacking, err := lackingMirrors(t.Context(), &scriptedClient{Node: f.node(), before: func(string) {}}, "rabbit@c")
	if err != nil || len(lacking) != 1 || lacking[0].Name != "behind" {
		t.Errorf("the upgrade waits for %v: %v", lacking, err)
	}
}

func TestUpgradeWaitsForAMirrorThatHasNotEnteredItsRing(t *testing.T) {
	f := &fakeNode{vhosts: []string{"/"}}
	f.queues = []info.Queue{{Name: "here", VHost: "/", Returning: []string{"rabbit@c"}}, {Name: "elsewhere", VHost: "/", Returning: []string{"rabbit@b"}}}
	lacking, err := lackingMirrors(t.Context(), &scriptedClient{Node: f.node(), before: func(string) {}}, "rabbit@c")
	if err != nil || len(lacking) != 1 || lacking[0].Name != "here" {
		t.Errorf("the upgrade waits for %v: %v", lacking, err)
	}
}
