package peer

import (
	"strings"
	"testing"
)

func TestSeveringSparesOtherProcesses(t *testing.T) {
	const sockets = `LISTEN 0 9 *:7001 *:* users:(("a",pid=1,fd=3))
LISTEN 0 9 [::]:7002 *:* users:(("b",pid=2,fd=3))
ESTAB 0 0 127.0.0.1:40000 127.0.0.1:7002 users:(("a",pid=1,fd=4))
ESTAB 0 0 [::ffff:127.0.0.1]:7002 [::ffff:127.0.0.1]:40000 users:(("b",pid=2,fd=4))
ESTAB 0 0 127.0.0.1:40001 127.0.0.1:7002 users:(("c",pid=11,fd=4))
ESTAB 0 0 127.0.0.1:7002 127.0.0.1:40001 users:(("b",pid=2,fd=5))
`
	rules, err := severingChains(sockets, [2]int{1, 2}, [2]string{"a", "b"})
	for _, want := range []string{"sport 40000 tcp dport 7002", "sport 7002 tcp dport 40000", "a tcp dport { 7002 }", "b tcp dport { 7001 }"} {
		if !strings.Contains(rules, want) || strings.Contains(rules, "40001") {
			t.Errorf("want %q and no third process (%v):\n%s", want, err, rules)
		}
	}
	if _, err := severingChains(sockets, [2]int{1, 11}, [2]string{"a", "c"}); err == nil {
		t.Error("processes without a connection count as severed")
	}
}
