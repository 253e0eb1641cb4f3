package reach

import (
	"fmt"
	"strings"
	"testing"
)

// parse reads edges such as "q>X:key". Names in capitals are exchanges, and so is the empty name.
func parse(edges string) Graph {
	node := func(name string) Node { return Node{Name: name, Exchange: name == strings.ToUpper(name)} }
	g := Graph{}
	for edge := range strings.FieldsSeq(edges) {
		from, rest, _ := strings.Cut(edge, ">")
		to, key, hasKey := strings.Cut(rest, ":")
		g[node(from)] = append(g[node(from)], Edge{node(to), key, hasKey})
	}
	return g
}

func TestCopies(t *testing.T) {
	diamonds := "q>X0 X70>a"
	for i := range 70 {
		diamonds += fmt.Sprintf(" X%d>L%[1]d X%[1]d>R%[1]d L%[1]d>X%[2]d R%[1]d>X%[2]d", i, i+1)
	}
	for name, c := range map[string]struct{ edges, want string }{
		"no edge":                     {"X>a", ""},
		"an exchange that is missing": {"q>X", ""},
		"fanout":                      {"q>X:k X>a X>b", "a:1 b:1"},
		"a key chooses":               {"q>X:k X>a:k X>b:other X>c:", "a:1"},
		"an unknown key passes all":   {"q>X X>a:k X>b:other", "a:1 b:1"},
		"exchanges keep the key":      {"q>X:k X>Y Y>a:k Y>b:other", "a:1"},
		"a queue forgets the key":     {"q>X:k X>a a>Y Y>b:other", "a:1 b:1"},
		"one exchange with two keys":  {"q>X:k X>a:k a>X:l X>b:l X>c:m", "a:1 b:1"},
		"default exchange, key":       {"q>:b >a >b", "b:1"},
		"default exchange, no key":    {"q> >a >b", "a:1 b:1"},
		"two bindings, one copy":      {"q>X X>a:k X>a:l", "a:1"},
		"two paths, two copies":       {"q>X X>a X>b a>Y b>Y Y>c c>d", "a:1 b:1 c:2 d:2"},
		"back to the origin":          {"q>X X>a a>Y:k Y>q", "a:1"},
		"a cycle further on":          {"q>a a>b b>a b>c", "a:1 b:1 c:1"},
		"too many paths to count":     {diamonds, fmt.Sprint("a:", MaxCopies)},
	} {
		g, origin, got := parse(c.edges), Node{Name: "q"}, map[string]int{}
		for to, n := range g.Copies(origin, g[origin]) {
			got[to.Name] = n
		}
		if fmt.Sprint(got) != "map["+c.want+"]" {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}
