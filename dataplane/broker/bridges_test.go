package broker

import (
	"testing"

	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

func TestStaticShovelRuns(t *testing.T) {
	withComputers(t, 1, "", func(t *testing.T, n []*member) {
		s, err := parameter.ParseShovel(`{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}`)
		must.Succeed(t, err)
		n[0].config.Shovels = []parameter.StaticShovel{{Name: "s", Shovel: s}}
		startAll(n...)
		c := n[0].client()
		c.publish("from", "1")
		c.empties("to", "1")
	})
}
