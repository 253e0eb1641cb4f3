//go:build ci

package integration

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// sumOfMetric adds up what the first nodes report, as sum() does with the nodes that answer. It is -1 if one of them lacks the metric.
func sumOfMetric(t *testing.T, c *cluster.Cluster, nodes int, name string) (sum float64) {
	for i := 1; i <= nodes; i++ {
		_, rest, _ := strings.Cut(harness.Fetch(t, http.DefaultClient, c.MetricsAddress(i)+"/metrics"), "\n"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return -1
		}
		sum += value
	}
	return sum
}

// The nodes that are left report what the alerts about outages need.
func TestOutagesShowInTheMetrics(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "pair", "^pair", `{"ha-mode":"nodes","ha-params":["`+c.Name(1)+`","`+c.Name(3)+`"]}`)
	c.Ctl(1, "set_policy", "strict", "^strict", `{"ha-mode":"all","ha-min-in-sync":3}`)
	harness.DeclareQueue(t, c, 1, "pair")
	harness.DeclareQueue(t, c, 1, "strict")
	harness.DeclareQueue(t, c, 3, "alone")
	report := func(nodes int, sums map[string]float64) {
		t.Helper()
		for name, want := range sums {
			cluster.Eventually(t, harness.Hang, fmt.Sprintf("%d nodes report warren_%s %v", nodes, name, want), func() bool {
				return sumOfMetric(t, c, nodes, "warren_"+name) == want
			})
		}
	}
	report(3, map[string]float64{"queues_down": 0, "queues_on_one_disk": 0, "queues_not_confirming": 0, "metadata_leader": 1, "paused": 0})
	c.Kill(3)
	report(2, map[string]float64{"queues_down": 1, "queues_on_one_disk": 1, "queues_not_confirming": 1, "queues_at_risk": 1})
	p := readBackupPage(t)
	p.says(p.shell(c, "warren backup create -n rabbit@host1 /backup/partial", 69), `"alone"`)
	p.says(p.shell(c, "warren backup list /backup/partial", 0), "\tpartial\t")
	report(2, map[string]float64{"backup_last_success_timestamp_seconds": 0})
	c.Kill(2)
	report(1, map[string]float64{"metadata_leader": 0, "paused": 1})
}
