package parameter

import (
	"strings"
	"testing"
)

func TestCheckNoLoop(t *testing.T) {
	const here, queues = `"src-uri":"amqp://","dest-uri":"amqp:///%2F",`, `"src-queue":"q","dest-queue":"q"`
	for keys, want := range map[string]string{
		here + queues: "queue 'q'",
		here + `"src-queue":"q","dest-exchange":"","dest-exchange-key":"q"`:          "queue 'q'",
		`"src-uri":["amqp://a","amqp://b"],"dest-uri":"amqp://u:p@B:5672",` + queues: "queue 'q'",
		here + `"src-exchange":"x","src-exchange-key":"#"`:                           "exchange 'x'",
		here + `"src-exchange":"x","dest-exchange":"x"`:                              "exchange 'x'",

		here + `"src-queue":"q","dest-queue":"other"`:               "",
		here + `"src-queue":"q"`:                                    "", // the bindings decide
		here + `"src-exchange":"x","dest-queue":"q"`:                "",
		here + `"src-exchange":"x","dest-exchange-key":"other"`:     "",
		here + queues + `,"src-delete-after":"queue-length"`:        "",
		here + queues + `,"src-delete-after":5`:                     "",
		`"src-uri":"amqp://","dest-uri":"amqp:///shop",` + queues:   "",
		`"src-uri":"amqp://","dest-uri":"amqp://b",` + queues:       "",
		`"src-uri":"amqp://b","dest-uri":"amqp://b:5673",` + queues: "",
	} {
		value, err := Check(ComponentShovel, "s", "{"+keys+"}")
		if err != nil {
			t.Fatalf("%s: %v; a stored shovel must stay valid", keys, err)
		}
		err = CheckNoLoop(ComponentShovel, "s", value)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want a loop at %q", keys, err, want)
		}
	}
}
