package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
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
