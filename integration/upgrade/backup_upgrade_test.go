//go:build upgrade

package upgrade

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// hasBackups reports whether a release has the command warren backup.
func hasBackups(t *testing.T, binary string) bool {
	help, _ := exec.CommandContext(t.Context(), binary, "backup", "--help").CombinedOutput() // an older one fails
	return strings.Contains(string(help), "restore")
}

func runBackup(t *testing.T, c *cluster.Cluster, binary, words string) {
	t.Helper()
	cmd := c.Shell(`"$TOOL" backup ` + words)
	cmd.Env = append(cmd.Env, "TOOL="+binary)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s backup %s: %v\n%s", binary, words, err, out)
	}
}

const linkQueue = "federation: events -> site-b"

// backupComesBack restores a release's backup into a cluster of this build that has another name. If that is the previous release, each of the two
// first adds a backup to the directory and reads the other's, as a nightly job does during an upgrade.
func backupComesBack(t *testing.T, old string, isPrevious bool) {
	c, dir, this := startOld(t, 1, "cluster_name = old", old), t.TempDir(), cluster.Binary(t)
	storeDefinitions(t, c)
	storeMessages(t, c)
	storeWhatImportsChange(t, c)
	before := definitionsOf(t, c, old)
	at := fmt.Sprintf(" -q -n %s %s", c.Name(1), dir)
	runBackup(t, c, old, "create"+at)
	if isPrevious {
		runBackup(t, c, this, "create"+at)
		runBackup(t, c, old, "verify "+dir)
	}
	runBackup(t, c, old, "create"+at)
	c.Kill(1)
	runBackup(t, c, this, "rehearse -q --work-dir "+t.TempDir()+" "+dir)

	c = cluster.StartConfigured(t, 1, "cluster_name = new")
	runBackup(t, c, this, fmt.Sprintf("restore -q -n %s %s", c.Name(1), dir))
	after := definitionsOf(t, c, this)
	ofOld := regexp.MustCompile("warren_backup_|internal_cluster_id|-> old:") // the shovel retires its old queue at once
	for line := range strings.Lines(before) {
		if !strings.Contains(after, line) && !ofOld.MatchString(line) {
			t.Errorf("the restored cluster lacks %q; it has\n%s", line, after)
		}
	}
	c.Ctl(1, "authenticate_user", "app", "secret")
	_, ch := harness.DialChannel(t, c, 1)
	for queue := range storedQueues {
		takeStored(t, ch, queue, takenMessages, storedMessages)
	}
	if q, err := ch.QueueDeclare(linkQueue, true, false, false, false, nil); err != nil || q.Messages != 1 {
		t.Fatalf("the link's queue has %d messages: %v", q.Messages, err)
	}
	c.Ctl(1, "clear_policy", "full")
	cluster.Eventually(t, harness.Hang, "the shovel has emptied and deleted the queue that is named after the old cluster", func() bool {
		queues := c.Ctl(1, "list_queues", "name", "messages")
		return strings.Contains(queues, "target\t3\n") && !strings.Contains(queues, "-> old:")
	})
}

// storeWhatImportsChange leaves messages in the queues of a federation link and of a shovel, and gives the virtual host
// a default type that its queues do not have.
func storeWhatImportsChange(t *testing.T, c *cluster.Cluster) {
	harness.DeclareQueue(t, c, 1, linkQueue)
	blockShovel(t, c)
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error {
		err := ch.Confirm(false)
		for _, to := range [][2]string{{"", linkQueue}, {"amq.direct", "k"}, {"amq.direct", "k"}, {"amq.direct", "k"}} {
			d, refused := ch.PublishWithDeferredConfirm(to[0], to[1], false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
			if refused != nil || !d.Wait() {
				return fmt.Errorf("a message to %q is not confirmed: %v", to, refused)
			}
		}
		return err
	})
	c.Ctl(1, "update_vhost_metadata", "/", "--default-queue-type", "quorum")
}

// blockShovel sets a shovel from amq.direct to the queue target, which refuses all messages until the policy full is cleared.
func blockShovel(t *testing.T, c *cluster.Cluster) {
	harness.DeclareQueue(t, c, 1, "target")
	c.Ctl(1, "set_policy", "full", "^target$", `{"max-length":0,"overflow":"reject-publish"}`)
	c.Ctl(1, "set_parameter", "shovel", "copy",
		`{"src-uri":"amqp://","src-exchange":"amq.direct","src-exchange-key":"k","dest-uri":"amqp://","dest-queue":"target"}`)
	cluster.Eventually(t, harness.Hang, "the shovel binds its queue", func() bool { return strings.Contains(c.Ctl(1, "list_bindings"), "amq.direct") })
}
