//go:build soak

package integration

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// repetitions is how often each request is sent. With fewer, the work of a cluster at rest would hide that of a cheap request.
const repetitions = 100

// BenchmarkRequestsInALargeCluster sends each request that changes something to two clusters, of which one has ten times the objects of the
// other. It lists the ratios of the nodes' processor time, the worst first. A request about one object should have a ratio near 1.
//
//	make bench-requests
func BenchmarkRequestsInALargeCluster(b *testing.B) {
	var small, large map[string]time.Duration
	b.Run("small", func(b *testing.B) { small = costsOfRequests(b, 100) })
	b.Run("large", func(b *testing.B) { large = costsOfRequests(b, 1000) })
	ratio := func(request string) float64 { return float64(large[request]) / float64(small[request]) }
	fmt.Println("ratio  small ms  large ms  request")
	for _, request := range slices.SortedFunc(maps.Keys(large), func(a, b string) int { return cmp.Compare(ratio(b), ratio(a)) }) {
		fmt.Printf("%5.1f  %8.2f  %8.2f  %s\n", ratio(request), 1000*small[request].Seconds(), 1000*large[request].Seconds(), request)
	}
}

// costsOfRequests returns the processor time of each request in a cluster with so many tenants.
func costsOfRequests(b *testing.B, tenants int) map[string]time.Duration {
	c := cluster.Start(b, 3)
	mustHTTP(b, c, "POST definitions "+definitionsOfTenants(tenants))
	m := newRequestMeter(c)
	conn, ch := harness.DialChannel(b, c, 1)
	defer conn.Close()
	must.Succeed(b, ch.Confirm(false))
	for _, r := range amqpRequests {
		m.measure("AMQP "+r.name, "amqp", func(name string) { must.Succeed(b, r.send(ch, name)) })
	}
	for line := range strings.SplitSeq(httpRequests, "\n") {
		m.measure(line, "http", func(name string) { mustHTTP(b, c, strings.NewReplacer("NAME", name, "NODE", c.Name(3)).Replace(line)) })
	}
	for _, name := range namesOfRepetitions("command") {
		must.Succeed(b, declaring("", true, nil)(ch, name))
		must.Succeed(b, ch.Publish("", name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}))
	}
	for line := range strings.SplitSeq(commandRequests, "\n") {
		m.measure(line, "command", func(name string) {
			if r := harness.InProcess(b, c, c.Name(1), strings.ReplaceAll(line, "NAME", name), ""); r.Code != 0 {
				b.Fatalf("%s ends with %d: %s", line, r.Code, r.Stderr)
			}
		})
	}
	b.ReportMetric(0, "ns/op")
	return m.costs
}

// definitionsOfTenants returns a file in which each tenant has a virtual host with a user and a mirrored queue. In the virtual host "/" each
// has a policy, a further user, and five mirrored queues with two bindings each.
func definitionsOfTenants(tenants int) string {
	lists := map[string][]string{"policies": {`{"vhost":"/","name":"all","pattern":"","priority":-1,"definition":{"ha-mode":"all"}}`}}
	add := func(list, format string, values ...any) {
		lists[list] = append(lists[list], fmt.Sprintf(format, values...))
	}
	for i := range tenants {
		tenant := fmt.Sprint("tenant-", i)
		add("vhosts", `{"name":%q}`, tenant)
		for j, vhost := range []string{tenant, "/"} {
			add("users", `{"name":"%s-%d","password_hash":"","tags":[]}`, tenant, j)
			add("permissions", `{"user":"%s-%d","vhost":%q,"configure":".*","write":".*","read":".*"}`, tenant, j, vhost)
			add("policies", `{"vhost":%q,"name":%q,"pattern":"^%[2]s\\.","definition":{"ha-mode":"all"}}`, vhost, tenant)
		}
		add("queues", `{"vhost":%q,"name":"%[1]s.jobs","durable":true}`, tenant)
		for j := range 5 {
			add("queues", `{"vhost":"/","name":"%s.%d","durable":true}`, tenant, j)
			for _, exchange := range []string{"amq.topic", "amq.direct"} {
				add("bindings", `{"vhost":"/","source":%q,"destination":"%s.%d","destination_type":"queue","routing_key":"%[2]s.%[3]d.*"}`, exchange, tenant, j)
			}
		}
	}
	var sections []string
	for name, entries := range lists {
		sections = append(sections, fmt.Sprintf("%q:[%s]", name, strings.Join(entries, ",")))
	}
	return "{" + strings.Join(sections, ",") + "}"
}

// mustHTTP sends a line of httpRequests.
func mustHTTP(b *testing.B, c *cluster.Cluster, line string) {
	method, rest, _ := strings.Cut(line, " ")
	path, body, _ := strings.Cut(rest, " ")
	if status, answer := harness.HTTPAPI(b, c, 1, method, path, body); status >= 300 {
		b.Fatalf("%s %s is answered with %d: %.500s", method, path, status, answer)
	}
}

func namesOfRepetitions(prefix string) (names []string) {
	for i := range repetitions {
		names = append(names, fmt.Sprint(prefix, "-", i))
	}
	return names
}

// requestMeter measures the processor time that the nodes of a cluster spend on requests, without what they spend at rest.
type requestMeter struct {
	cluster *cluster.Cluster
	atRest  float64 // processors in use
	costs   map[string]time.Duration
}

// newRequestMeter waits until the cluster has come to rest: until a period needs nearly as much processor time as the one before.
func newRequestMeter(c *cluster.Cluster) *requestMeter {
	m := &requestMeter{cluster: c, costs: map[string]time.Duration{}}
	for before := 0.0; before == 0 || m.atRest < 0.8*before; {
		used, took := m.during(func() { time.Sleep(10 * time.Second) })
		before, m.atRest = m.atRest, used.Seconds()/took.Seconds()
	}
	return m
}

func (m *requestMeter) during(work func()) (used, took time.Duration) {
	total := func() time.Duration {
		return m.cluster.ProcessorTime(1) + m.cluster.ProcessorTime(2) + m.cluster.ProcessorTime(3)
	}
	before, began := total(), time.Now()
	work()
	return total() - before, time.Since(began)
}

// measure sends a request once for each name with the prefix, and records the mean cost.
func (m *requestMeter) measure(request, prefix string, send func(name string)) {
	used, took := m.during(func() {
		for _, name := range namesOfRepetitions(prefix) {
			send(name)
		}
	})
	m.costs[request] = max(used-time.Duration(m.atRest*float64(took)), time.Millisecond) / repetitions
}
