package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup"
)

func (n *Node) shovelKey(uri, key string) {
	n.putTransfer("shovel", "s", `{"src-uri":"`+uri+`","src-exchange":"amq.topic","src-exchange-key":"`+key+`","dest-uri":"amqp://","dest-queue":"q"}`)
	time.Sleep(5 * time.Second)
}

func (n *Node) getsOnlyPublicFrom(source *Node) {
	time.Sleep(time.Minute)
	ch := source.channel()
	for _, key := range []string{"private", "public"} {
		must(n.c.t, ch.Publish("amq.topic", key, false, false, rabbit.Publishing{Body: []byte(key)}))
	}
	time.Sleep(5 * time.Second)
	n.delivers("public")
}

func TestStagedNarrowedKeyOutlastsARestart(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, source := c.Nodes[0], c.addFar(1).Nodes[0]
		must(t, source.Connect().Close())
		n.shovelKey("amqp://guest:guest@f1", "#")
		must(t, source.Stop())
		n.shovelKey("amqp://guest:guest@f1", "public")
		n.Kill()
		source.Start()
		n.Start()
		n.getsOnlyPublicFrom(source)
	})
}

func TestRestoreDoesNotWidenAShovel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := serving(t, 1, 1).Nodes[0]
		b := tool{node: n, dir: t.TempDir()}
		n.shovelKey("amqp://", "#")
		b.create()
		n.shovelKey("amqp://", "public")
		says(t, b.restore(backup.RestoreOptions{}).Notes, "is left out")
		n.getsOnlyPublicFrom(n)
	})
}

func TestRestoreOfOneQueueNamesItsLostGuard(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const buffer = "shovel: s -> (local):/"
		n := serving(t, 1, 1).Nodes[0]
		b, ch := tool{node: n, dir: t.TempDir()}, n.channel()
		declareQueue(t, ch, buffer, nil)
		must(t, ch.QueueBind(buffer, "", "amq.fanout", false, nil))
		sendThree(t, ch, "amq.fanout", nil)
		b.create()
		_, err := ch.QueueDelete(buffer, false, false, false)
		must(t, err)
		declareQueue(t, ch, buffer, nil)
		options := backup.RestoreOptions{}
		options.VHosts, options.Queue = []string{"/"}, buffer
		says(t, b.restore(options).Notes, "never bound here")
	})
}
