package loss

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"warren/dataplane/exchange"
)

// parse reads statements that are separated by semicolons. Names in capitals are exchanges.
//
//	X topic ae=Y          an exchange
//	X>q key               a binding
//	q max=3 holds=1 …     a queue
//	+q 5, -q 5            messages of 10 bytes that arrive in a queue, or die there
func parse(t *testing.T, text string) (Topology, []Arrival) {
	table, queues := exchange.NewTable(), map[string]*Queue{}
	var arrivals []Arrival
	number := func(text string) *int64 { n, _ := strconv.ParseInt(text, 10, 64); return &n }
	for statement := range strings.SplitSeq(text, ";") {
		words := append(strings.Fields(statement), "")
		var err error
		switch from, to, binds := strings.Cut(words[0], ">"); {
		case binds:
			err = table.Bind(exchange.Binding{Source: from, Destination: to, ToExchange: to == strings.ToUpper(to), Key: words[1]})
			if q := queues[to]; q != nil {
				q.BoundBy(table.Type(from), words[1])
			}
		case from[0] == '+' || from[0] == '-':
			arrivals = append(arrivals, Arrival{Name{Name: from[1:]}, Amount{*number(words[1]), 10 * *number(words[1])}, from[0] == '-'})
		case from == strings.ToUpper(from):
			args := map[string]any{"alternate-exchange": strings.TrimPrefix(words[2], "ae="), "x-delayed-type": exchange.Direct}
			err = table.Declare(exchange.Exchange{Name: from, Type: words[1], Args: args})
		default:
			q := &Queue{}
			queues[from] = q
			for _, word := range words[1:] {
				key, value, _ := strings.Cut(word, "=")
				x, routingKey, hasKey := strings.Cut(value, ":")
				switch key {
				case "max":
					q.MaxLength = number(value)
				case "bytes":
					q.MaxBytes = number(value)
				case "holds":
					q.Current = Amount{*number(value), 10 * *number(value)}
				case "dlx":
					q.DeadLetters = &Address{Exchange: x, Key: routingKey, HasKey: hasKey}
				case "shovel":
					q.Shovels = []Address{{Exchange: x, Key: routingKey, HasKey: hasKey}}
				case "keyed":
					q.Keys = []string{from}
				}
				q.RejectsPublish, q.Expires, q.KeepsLetters = q.RejectsPublish || key == "refuses", q.Expires || key == "expires", q.KeepsLetters || key == "keeps"
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return Topology{
		Queue: func(name Name) *Queue { return queues[name.Name] },
		Reach: func(to Address) map[string]bool { return table.Reach(to.Exchange, to.Key, to.HasKey) },
	}, arrivals
}

func TestLosses(t *testing.T) {
	for name, c := range map[string]struct{ given, want string }{
		"room":                          {"q max=5 holds=2; +q 3", ""},
		"one too many":                  {"q max=5 holds=2; +q 4", "q overflow 1 certain"},
		"bytes":                         {"q bytes=35; +q 4", "q overflow 4 certain"},
		"a nack is no loss":             {"q max=1 refuses; +q 4", ""},
		"no dead letter exchange":       {"q; -q 3", "q expired 3 certain"},
		"a missing exchange":            {"q dlx=X; -q 3", "q expired 3 certain"},
		"bound for another key":         {"q dlx=X:jobs; d; X direct; X>d mail; -q 20", "q expired 20 certain"},
		"a shared exchange":             {"q dlx=X:a; a; b max=1; X direct; X>a a; X>b b; -q 300", ""},
		"a topic that matches":          {"q dlx=X:a.b; d; X topic; X>d a.*; -q 1", ""},
		"a topic that does not":         {"q dlx=X:b.a; d; X topic; X>d a.*; -q 1", "q expired 1 certain"},
		"a delayed exchange":            {"q dlx=X:a; d; X x-delayed-message; X>d b; -q 1", "q expired 1 certain"},
		"exchanges keep the key":        {"q dlx=X:k; d; X fanout; Y direct; X>Y; Y>d other; -q 1", "q expired 1 certain"},
		"the alternate exchange":        {"q dlx=X:k; d max=1; X direct ae=Y; Y fanout; Y>d; -q 3", "d overflow 2 certain"},
		"an unused alternate":           {"q dlx=X:k; a; d max=1; X direct ae=Y; Y fanout; X>a k; Y>d; -q 3", ""},
		"unknown keys":                  {"q dlx=X; d max=1; X direct; X>d k; -q 3", "d overflow 2 possible, q expired 3 by routing"},
		"own keys that miss":            {"q keyed dlx=X; d; W direct; W>q jobs; X direct; X>d mail; -q 3", "q expired 3 certain"},
		"own keys that may match":       {"q keyed dlx=X; d; W direct; W>q jobs; X direct; X>d jobs; -q 3", "q expired 3 by routing"},
		"a wildcard lets any key in":    {"q keyed dlx=X; d; W topic; W>q #; X direct; X>d mail; -q 3", "q expired 3 by routing"},
		"a hash":                        {"q dlx=X:k; a; b max=0; X x-consistent-hash; X>a 1; X>b 1; -q 2", "b overflow 2 possible, q expired 2 by routing"},
		"the default exchange, no key":  {"q dlx=; -q 1", "q expired 1 by routing"},
		"senders share the room":        {"a dlx=:d; b dlx=:d; d max=5; -a 3; -b 3", "d overflow 1 certain"},
		"a full target refuses":         {"q dlx=:d; d max=1 refuses; -q 3", "d refused 2 certain"},
		"kept letters wait for room":    {"q dlx=:d keeps; d max=1 refuses; -q 3", ""},
		"kept letters wait for a route": {"q dlx=X keeps; -q 3", ""},
		"a chain":                       {"q dlx=:a; a max=1 dlx=:b; b expires dlx=:c; c max=1; -q 5", "c overflow 3 certain"},
		"a cycle of expiry":             {"q dlx=:a; a expires dlx=:q; -q 2", "a expired 2 certain"},
		"a retry loop with room":        {"work max=9 dlx=:retry; retry dlx=:work; -retry 9", ""},
		"a cycle of full queues":        {"a max=1 holds=1 dlx=:b; b max=1 holds=1 dlx=:a; +a 1", "b overflow many possible, a overflow many possible, b overflow 1 possible"},
		"a shovel":                      {"q shovel=:d; d max=1; +q 3", "d overflow 2 possible"},
	} {
		topology, arrivals := parse(t, c.given)
		var got []string
		for _, l := range topology.Predict(arrivals...).Losses {
			count, kind := fmt.Sprint(l.Messages), "possible"
			if l.Messages >= Unbounded/2 {
				count = "many"
			}
			if l.Certain {
				kind = "certain"
			} else if l.ByRouting {
				kind = "by routing"
			}
			got = append(got, fmt.Sprint(l.Queue.Name, " ", []string{"expired", "overflow", "refused"}[l.Cause], " ", count, " ", kind))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestVisits(t *testing.T) {
	diamonds := "q70; -q0 1"
	for i := range 70 {
		diamonds += fmt.Sprintf("; q%d expires dlx=X%[1]d; X%[1]d fanout; X%[1]d>l%[1]d; X%[1]d>r%[1]d", i)
		diamonds += fmt.Sprintf("; l%d expires dlx=:q%d; r%[1]d expires dlx=:q%[2]d", i, i+1)
	}
	for name, c := range map[string]struct {
		given, queue string
		want         int64
	}{
		"two bindings, one copy": {"q dlx=X; a; X fanout; X>a k; X>a l; -q 1", "a", 1},
		"two ways, two copies":   {"q dlx=X; a expires dlx=:c; b expires dlx=:c; c; X fanout; X>a; X>b; -q 1", "c", 2},
		"a circle of shovels":    {"q shovel=:a; a shovel=:q; +q 1", "a", 1},
		"too many ways to count": {diamonds, "q70", Unbounded},
	} {
		topology, arrivals := parse(t, c.given)
		var got int64
		for _, v := range topology.Predict(arrivals...).Inflows {
			if v.Queue.Name == c.queue {
				got = v.Messages
			}
		}
		if got != c.want {
			t.Errorf("%s: %d messages, want %d", name, got, c.want)
		}
	}
}

// With unknown keys, each work queue may feed each retry queue, and the other way round. A restore predicts that once for every queue.
func TestRetryLoopsOnSharedExchangesCostLittle(t *testing.T) {
	const pairs = 60
	layout := "W direct; R direct; -w0 1"
	for i := range pairs {
		layout += fmt.Sprintf("; w%d expires dlx=R; r%[1]d expires dlx=W; W>w%[1]d k%[1]d; R>r%[1]d k%[1]d", i)
	}
	topology, arrivals := parse(t, layout)
	var outcome Outcome
	// Each search for a cycle allocates, so this number measures the searches without a clock.
	allocations := testing.AllocsPerRun(1, func() { outcome = topology.Predict(arrivals...) })
	if len(outcome.Inflows) != 2*pairs || allocations > 480*pairs {
		t.Errorf("%d queues were reached with %.0f allocations", len(outcome.Inflows), allocations)
	}
}
