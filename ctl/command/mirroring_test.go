package command

import (
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestTransfer(t *testing.T) {
	s := newSession(t)
	s.run("warren", "ctl", "transfer", "ha-all.orders", "rmq2@localhost").want(t, exitOK,
		"Moving the master of queue 'ha-all.orders' in vhost '/' to rmq2@localhost ...\n", "")
	if want := (admin.QueueOnNode{VHost: "/", Name: "ha-all.orders", Node: "rmq2@localhost"}); s.node.transferred != want {
		t.Errorf("asked for %+v", s.node.transferred)
	}
	s.run("rabbitmqctl", "-q", "transfer", "none", "rmq2").want(t, exitUnavailable, "", "Error:\nno queue 'none' in vhost '/'\n")
	s.node.byHand = admin.Errorf(admin.CodeRefused, "queue 'plain' in vhost '/' is not mirrored")
	s.run("rabbitmqctl", "-q", "transfer", "plain", "rmq2").want(t, exitUnavailable, "", "Error:\nqueue 'plain' in vhost '/' is not mirrored\n")
	s.run("rabbitmqctl", "transfer", "plain").want(t, exitUsage, "", "not enough arguments")
}

func TestTransferWarnsOfADeletion(t *testing.T) {
	s := newSession(t)
	q := info.Queue{Name: "replies", VHost: "/", Node: "rmq1@localhost", Figures: info.Figures{Known: true, Messages: 20, EndsWithMove: true}}
	s.node.queues = append(s.node.queues, q)
	s.run("rabbitmqctl", "-q", "transfer", "replies", "rmq2@localhost").want(t, exitOK, "",
		"Warning: queue 'replies' has 20 messages, and "+info.EndsWithMoveText+"\n")
	s.run("rabbitmqctl", "-q", "transfer", "replies", "rmq1@localhost").want(t, exitOK, "", "")
}

func TestPromoteTellsFirst(t *testing.T) {
	s := newSession(t)
	s.node.plan = admin.PromotionPlan{Name: "plain", Node: "rmq2@localhost", LastMaster: "rmq1@localhost", Messages: 7, ID: 5, Epoch: 2, Returns: true}
	told := "The copy on rmq2@localhost holds 7 messages and was NOT synchronised when the queue went down.\n" +
		"Messages that only other copies hold, such as that of its last master rmq1@localhost, will be missing from the queue.\n" +
		"They return by themselves when such a copy is back, and are lost if no such copy comes back.\n"
	s.run("rabbitmqctl", "-q", "promote", "plain").want(t, exitUnavailable, told, "nothing was changed")
	if s.node.promoted != (admin.PromotionPlan{}) {
		t.Error("it was promoted without --yes")
	}
	s.run("rabbitmqctl", "-q", "promote", "plain", "--yes").want(t, exitOK, told+"The copy on rmq2@localhost is the master\n", "")
	if s.node.promoted != s.node.plan {
		t.Errorf("promoted %+v", s.node.promoted)
	}
	s.node.plan.Vouched = true
	s.run("rabbitmqctl", "-q", "promote", "plain").want(t, exitUnavailable,
		"The copy on rmq2@localhost holds 7 messages and was synchronised when the queue went down: nothing that was confirmed is lost\n", "--yes")
	s.run("rabbitmqctl", "-q", "promote", "none").want(t, exitUnavailable, "", "no queue 'none'")
}
