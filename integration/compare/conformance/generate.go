package conformance

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// generator makes scripts whose answers do not depend on timing. A time to live is 0 or long. Clients publish to the queues q0 to q2,
// and the dead letters of qN go only to dN and from there back to qN, so that two sources never race for one queue.
type generator struct {
	*rand.Rand
	steps  []string
	bodies int
	// priorities: the script has priority queues, and nothing in it expires. Warren drops an expired message at the head of each
	// priority, RabbitMQ only at the head of the queue.
	priorities bool
}

// Generate returns the script of a seed.
func Generate(seed uint64) []string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.priorities = g.IntN(3) == 0
	for _, x := range []string{"x0", "x1"} {
		g.exchange(x)
	}
	for n := range 1 + g.IntN(3) {
		g.queue(fmt.Sprint("q", n))
		g.queue(fmt.Sprint("d", n))
		g.add("exchange", fmt.Sprint("dx", n), "fanout")
		g.add("bind", fmt.Sprint("dx", n), fmt.Sprint("d", n), "-")
		g.binding("bind", fmt.Sprint("q", n))
	}
	for range 10 + g.IntN(30) {
		g.step()
	}
	g.add("recover")
	for _, queue := range []string{"q0", "d0", "q1", "d1", "q2", "d2"} {
		g.add("drain", queue)
	}
	return g.steps
}

func (g *generator) add(words ...string) {
	g.steps = append(g.steps, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
}

func (g *generator) pick(words ...string) string { return words[g.IntN(len(words))] }

// maybe returns the word in one of n cases.
func (g *generator) maybe(n int, word string) string {
	if g.IntN(n) == 0 {
		return word
	}
	return ""
}

func (g *generator) number() string { return g.pick("0", "0", "0", "0", "1", "1", "2") }

// shortLife is the shortest time to live.
func (g *generator) shortLife() string {
	if g.priorities {
		return "3600000"
	}
	return "0"
}

// limit is a length limit. 0 never meets a time to live of 0: Warren would give "expired" as the reason, and RabbitMQ "maxlen".
func (g *generator) limit(others ...string) string {
	if g.priorities {
		others = append(others, "0")
	}
	return g.pick(others...)
}

func (g *generator) anyQueue() string { return g.pick("q", "q", "d") + g.number() }

func (g *generator) step() {
	switch n := g.IntN(100); {
	case n < 36:
		g.publish()
	case n < 56:
		g.add("get", g.anyQueue())
	case n < 72:
		g.add(g.pick("ack", "reject", "reject", "requeue", "requeue"), g.number(), g.maybe(4, "multiple"))
	case n < 74:
		g.add("retry -", "q"+g.number())
	case n < 82:
		g.policy()
	case n < 88:
		g.binding(g.pick("bind", "bind", "unbind"), "q"+g.number())
	case n < 90:
		g.binding(g.pick("bind-exchange", "bind-exchange", "unbind-exchange"), g.pick("x0", "x1"))
	case n < 93:
		g.queue(g.anyQueue())
	case n < 94:
		g.exchange(g.pick("x0", "x1"))
	case n < 96:
		g.add(g.pick("recover", "reopen"))
	case n < 98:
		g.add(g.pick("purge", "purge", "delete"), g.anyQueue(), g.maybe(3, "if-empty"))
	default:
		g.add("delete-exchange", g.pick("x0", "x1", "dx0"), g.maybe(2, "if-unused"))
	}
}

// integer is one of the texts, in any integer type that holds small numbers.
func (g *generator) integer(texts ...string) string {
	return g.pick("b", "B", "s", "u", "I", "I", "i", "l", "l", "L") + ":" + g.pick(texts...)
}

// field is a value of any type. Few values are used, so that they meet.
func (g *generator) field() string {
	switch g.IntN(6) {
	case 0, 1:
		return g.integer("1", "2")
	case 2:
		return g.pick("S:a", "S:1", "x:a", "S:")
	case 3:
		return "A:[" + g.maybe(2, g.integer("1")) + "]"
	case 4:
		return "F:{" + g.maybe(2, "k="+g.integer("1")) + "}"
	}
	return g.pick("t:true", "t:false", "V:", "f:1.5", "d:1.5", "D:10", "T:7", "l:-1", "L:-1", "b:-1", "L:2592000000")
}

// bindingField leaves out the values that match in Warren and not in RabbitMQ 3.13, or the other way round, on purpose.
func (g *generator) bindingField() string {
	for {
		if value := g.field(); value != "T:7" && value != "A:[]" && value != "F:{}" {
			return value
		}
	}
}

// argument gives a queue's argument in one of n cases, rarely with a value of any type.
func (g *generator) argument(n int, name, value string) string {
	if g.IntN(25) == 0 {
		value = g.field()
	}
	return g.maybe(n, name+"="+value)
}

// lettersOf returns where the dead letters of a queue may go: an exchange and a routing key, which may be empty.
func (g *generator) lettersOf(queue string) (exchange, key string) {
	n := queue[1:]
	if queue[0] == 'd' {
		return "", g.pick("q"+n, "q"+n, queue)
	}
	return g.pick("", "", "dx"+n, "dx"+n, "absent"), g.pick("d"+n, "d"+n, "d"+n, "")
}

func (g *generator) queue(name string) {
	letters := ""
	if exchange, key := g.lettersOf(name); g.IntN(2) == 0 {
		letters = "x-dead-letter-exchange=S:" + exchange
		if key != "" || exchange == "" {
			letters += " x-dead-letter-routing-key=S:" + key
		}
	}
	priority, life := "", g.integer("0")
	if g.priorities {
		priority, life = g.argument(2, "x-max-priority", g.integer("0", "1", "3")), "I:"+g.shortLife()
	}
	g.add("queue", name, letters, priority,
		g.argument(4, "x-max-length", g.integer(g.limit("1", "2", "3"))),
		g.maybe(8, "x-max-length-bytes="+g.pick(g.integer(g.limit("3", "7")), g.integer(g.limit("3", "7")), "S:1")),
		g.argument(4, "x-overflow", "S:"+g.pick("drop-head", "reject-publish", "reject-publish-dlx")),
		g.maybe(7, "x-message-ttl="+g.pick(life, life, "L:2592000000", "l:-1", "S:0", "d:0")),
		g.maybe(15, "x-expires="+g.pick("L:2592000000", "I:3600000", "I:0", "V:")),
		g.argument(15, "x-queue-mode", "S:"+g.pick("lazy", "default")),
		g.argument(15, "x-queue-version", g.integer("1", "2")),
		g.argument(15, "x-queue-type", "S:classic"),
		g.argument(20, "x-single-active-consumer", "t:true"),
		g.argument(25, "x-consumer-timeout", "I:3600000"),
		strings.Replace(g.argument(25, "x-queue-master-locator", "S:client-local"), "D:10", "S:random", 1), // RabbitMQ never answers a decimal
		g.maybe(20, "own="+g.field()))
}

func (g *generator) exchange(name string) {
	g.add("exchange", name, g.pick("direct", "fanout", "topic", "headers", "headers"),
		g.argument(4, "alternate-exchange", "S:"+g.pick("x0", "x1", "absent")))
}

func (g *generator) binding(verb, destination string) {
	fields := ""
	if g.IntN(2) == 0 {
		fields = strings.Join([]string{
			g.argument(2, "x-match", "S:"+g.pick("all", "any", "all-with-x", "any-with-x")),
			"h=" + g.bindingField(), g.maybe(4, "x-h="+g.bindingField()),
		}, " ")
	}
	g.add(verb, g.pick("x0", "x0", "x1"), destination, g.pick("a", "a", "a.b", "*", "#", "a.#", "*.b", "#.#", "-"), fields)
}

func (g *generator) publish() {
	g.bodies++
	exchange, key := "-", "q"+g.number()
	if g.IntN(3) == 0 {
		exchange, key = g.pick("x0", "x0", "x1"), g.pick("a", "a", "a.b", "b", ".", "-")
	}
	g.add(g.pick("publish", "publish", "mandatory"), exchange, key, fmt.Sprint("m", g.bodies),
		g.maybe(2, "h="+g.field()), g.maybe(8, "x-h="+g.field()), g.maybe(25, "@headers=V:"),
		g.argument(12, "CC", "A:[S:"+g.pick("a", "q0", "q1")+"]"), g.argument(12, "BCC", "A:[S:"+g.pick("a", "q0", "q1")+"]"),
		g.maybe(3, "@delivery_mode=I:"+g.pick("1", "2", "2", "2", "0", "3")), g.maybe(3, "@priority=I:"+g.pick("0", "1", "2", "9")),
		g.maybe(6, "@expiration=S:"+g.pick(g.shortLife(), g.shortLife(), "3600000", "03600000", "x")), g.maybe(15, "@timestamp=I:5"),
		g.maybe(25, "@user_id=S:"+g.pick("guest", "other")))
}

func (g *generator) policy() {
	queue := g.anyQueue()
	name := g.pick("p0", "p1")
	priority := name[1:] // which of two policies with one priority applies is left open by RabbitMQ
	keys := []string{
		g.maybe(2, `"max-length":`+g.limit("1", "2")), g.maybe(6, `"max-length-bytes":`+g.pick("3", "7")),
		g.maybe(5, `"message-ttl":`+g.pick(g.shortLife(), "2592000000")), g.maybe(20, g.pick(`"expires":0`, `"max-length":"1"`, `"queue-version":2`)),
	}
	verb := g.pick("policy", "policy", "policy", "operator-policy")
	if exchange, key := g.lettersOf(queue); verb == "policy" {
		// Never with a limit, nor hidden by another policy: RabbitMQ would drop messages for the new limit before it reads the overflow.
		if name == "p1" && g.IntN(2) == 0 {
			keys = []string{`"overflow":"` + g.pick("drop-head", "reject-publish", "reject-publish-dlx") + `"`}
		}
		keys = append(keys, g.maybe(2, fmt.Sprintf(`"dead-letter-exchange":%q,"dead-letter-routing-key":%q`, exchange, key)))
	}
	definition := strings.Join(strings.Fields(strings.Join(keys, " ")), ",")
	if !strings.Contains(definition, "dead-letter") { // RabbitMQ would not let new messages wait behind the older ones
		definition = strings.Replace(definition, `"message-ttl":0`, `"message-ttl":3600000`, 1)
	}
	switch {
	case definition == "" || g.IntN(8) == 0:
		g.add(verb, name)
	case verb == "policy" && g.IntN(8) == 0:
		g.add(verb, name, "^x0$", priority, `{"alternate-exchange":"x1"}`)
	default:
		g.add(verb, name, "^"+queue+"$", priority, "{"+definition+"}")
	}
}
