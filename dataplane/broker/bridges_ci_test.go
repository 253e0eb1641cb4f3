//go:build ci

package broker

import (
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// No policy mirrors the queue in which the messages wait, and the shovel's node is lost. They arrive, and the attempts leave no dead letter.
func TestShovelFromAnExchangeSurvivesItsNode(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.dead", nil).declare("ha.to", rabbit.Table{
			"x-max-length": int64(1), "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "ha.dead",
		})
		n[0].do(&state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
			Value: `{"src-uri":"amqp://","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"ha.to","src-prefetch-count":1}`})
		until(t, "the shovel has bound its queue", func() (bound bool) {
			n[0].View(func(s *state.State) { bound = len(s.BindingsFrom("/", "amq.fanout")) > 0 })
			return bound
		})
		for _, body := range []string{"1", "2", "3"} {
			confirm, err := c.PublishWithDeferredConfirm("amq.fanout", "", false, false, rabbit.Publishing{Body: []byte(body), DeliveryMode: 2})
			must.Succeed(t, err)
			next(t, confirm.Done())
		}
		time.Sleep(10 * time.Second)
		i := slices.IndexFunc(n, (*member).shovels)
		n[i].cutOff()
		c = n[(i+1)%3].client()
		time.Sleep(30 * time.Second)
		c.empties("ha.to", "1", "2", "3")
		c.empties("ha.dead")
	})
}
