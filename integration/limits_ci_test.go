//go:build ci

package integration

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/bounds"
)

const (
	memoryCap = 512 << 20
	// answerTime is counted in the node's processor time, which depends less on the machine's load than the time of day does.
	answerTime = 2 * time.Second
)

// limitCase makes a request that is n units large. The node takes it with n = most, and refuses it with ten times that.
type limitCase struct {
	name    string
	most    int
	request func(n int) (verb, path, body string)
	// refusal is part of the answer to the larger request. invalid: the smaller one is refused too, for another reason.
	refusal string
	invalid bool
}

func xs(n int) string { return strings.Repeat("x", n) }

func jsonList(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }

func jsonNest(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }

// inBody makes requests with a value in the body's place of %s; inPath with a value in the path's.
func inBody(verb, path, body string, value func(int) string) func(int) (string, string, string) {
	return func(n int) (string, string, string) { return verb, path, strings.Replace(body, "%s", value(n), 1) }
}

func inPath(verb, path, body string, value func(int) string) func(int) (string, string, string) {
	return func(n int) (string, string, string) { return verb, strings.Replace(path, "%s", value(n), 1), body }
}

func zeros(n int) string { return jsonList("0", n) }

// numbered makes lists of entries that differ in a number.
func numbered(format string) func(int) string {
	return func(n int) string {
		entries := make([]string, n)
		for i := range entries {
			entries[i] = fmt.Sprintf(format, i)
		}
		return "[" + strings.Join(entries, ",") + "]"
	}
}

func objectLimits() []limitCase {
	const policy, permission = `{"pattern":"%s","definition":{"max-length":1}}`, `{"configure":"%s","write":"","read":""}`
	unclosed := func(n int) string { return xs(n-2) + "**" }
	return []limitCase{
		{"queue name", bounds.MaxShortName, inPath("PUT", "queues/%2F/%s", "{}", xs), "255 bytes", false},
		{"vhost name", bounds.Name, inPath("PUT", "vhosts/%s", "{}", xs), "1024 bytes", false},
		{"user name", bounds.Name, inPath("PUT", "users/%s", `{"password":"p","tags":""}`, xs), "1024 bytes", false},
		{"policy name", bounds.Name, inPath("PUT", "policies/%2F/%s", `{"pattern":"^$","definition":{"max-length":1}}`, xs), "1024 bytes", false},
		{"parameter name", bounds.Name, inPath("PUT", "global-parameters/%s", `{"value":1}`, xs), "1024 bytes", false},
		{"cluster name", bounds.Name, inBody("PUT", "cluster-name", `{"name":"%s"}`, xs), "1024 bytes", false},
		{"description", bounds.MaxText, inBody("PUT", "vhosts/v", `{"description":"%s"}`, xs), "65536 bytes", false},
		{"tags", bounds.MaxTags, inBody("PUT", "users/u", `{"password":"p","tags":%s}`, numbered(`"t%d"`)), "256 entries", false},
		{"policy pattern", bounds.MaxPattern, inBody("PUT", "policies/%2F/p", policy, xs), "32768 bytes", false},
		{"invalid policy pattern", bounds.MaxPattern, inBody("PUT", "policies/%2F/p", policy, unclosed), "32768 bytes", true},
		{"permission pattern", bounds.MaxPattern, inBody("PUT", "permissions/%2F/u", permission, xs), "32768 bytes", false},
		{"invalid permission pattern", bounds.MaxPattern, inBody("PUT", "permissions/%2F/u", permission, unclosed), "32768 bytes", true},
		{"argument values", bounds.MaxArgumentValues - 1, inBody("PUT", "queues/%2F/values", `{"arguments":{"a":%s}}`, zeros), "1024 values", false},
		{"dead letter key of a queue", bounds.MaxShortName, func(n int) (verb, path, body string) { // a second declaration would be inequivalent
			return "PUT", fmt.Sprintf("queues/%%2F/letters%d", n), `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"` + xs(n) + `"}}`
		}, "255 bytes", false},
		{"dead letter key of a policy", bounds.MaxShortName,
			inBody("PUT", "policies/%2F/letters", `{"pattern":"^$","definition":{"dead-letter-routing-key":"%s"}}`, xs), "255 bytes", false},
		{"argument bytes", bounds.MaxArguments - 100, inBody("PUT", "queues/%2F/bytes", `{"arguments":{"a":"%s"}}`, xs), "bytes", false},
		{"argument nesting", 31, inBody("PUT", "exchanges/%2F/deep", `{"type":"direct","arguments":{"a":%s}}`, jsonNest), "levels", false},
		{"parameter bytes", bounds.MaxDocument - 100, inBody("PUT", "global-parameters/g", `{"value":"%s"}`, xs), "1048576 bytes", false},
		{"parameter values", bounds.MaxDocumentValues - 2, inBody("PUT", "global-parameters/g", `{"value":%s}`, zeros), "20000 values", false},
		{"parameter nesting", bounds.MaxDepth - 3, inBody("PUT", "global-parameters/g", `{"value":%s}`, jsonNest), "40 levels", false},
	}
}

func requestLimits() []limitCase {
	const body = 20_000_000 - 1000
	const message = `{"routing_key":"nowhere","properties":{},"payload_encoding":"string","payload":"%s"}`
	columns := func(n int) string { return strings.Repeat("name,", n-1) + "name" }
	entries := func(entry string) func(int) string {
		return func(n int) string { return jsonList(entry, n/(len(entry)+1)) }
	}
	binding := `{"vhost":"/","source":"amq.direct","destination":"values","destination_type":"queue","routing_key":"%06d","arguments":{}}`
	const queue = `{"vhost":"/","name":"q%06d"}`
	heavy := `{"vhost":"/","name":"heavy","arguments":{"a":` + zeros(1000) + `}}`
	return []limitCase{
		{"message", body, inBody("POST", "exchanges/%2F/amq.default/publish", message, xs), "max_body_size", false},
		{"list of zeros as an argument", body / 2, inBody("PUT", "queues/%2F/q", `{"arguments":{"a":%s}}`, zeros), "1048576 bytes", true},
		{"bindings in definitions", 15_000, inBody("POST", "definitions", `{"bindings":%s}`, numbered(binding)), "MiB of memory", false},
		{"vhosts in definitions", 20_000, inBody("POST", "definitions?dry_run=true", `{"vhosts":%s}`, numbered(`{"name":"v%06d"}`)), "memory", false},
		{"definitions of empty entries", body, inBody("POST", "definitions", `{"queues":%s}`, entries("{}")), "max_body_size", true},
		{"definitions of heavy entries", body, inBody("POST", "definitions/%2F", `{"queues":%s}`, entries(heavy)), "max_body_size", true},
		{"definitions of one entry", body, inBody("POST", "definitions", `{"queues":[{"name":"%s"}]}`, xs), "max_body_size", true},
		{"queues in definitions", 12_000, inBody("POST", "definitions?dry_run=true", `{"queues":%s}`, numbered(queue)), "memory", false},
		{"columns", 256, inPath("GET", "queues?columns=%s", "", columns), "256 names", false},
		{"filter", bounds.Name, inPath("GET", "queues?page=1&use_regex=true&name=%s", "", xs), "1024 bytes", false},
		{"page size", 500, inPath("GET", "queues?page=1&page_size=%s", "", func(n int) string { return fmt.Sprint(n) }), "page size", false},
		{"samples", 500, inPath("GET", "overview?lengths_incr=1&lengths_age=%s", "", func(n int) string { return fmt.Sprint(n) }), "500 samples", false},
	}
}

// TestLimitsOnASmallNode sends the largest input of each limit, and ten times that, to a node with 512 MiB, beside a client that must go on.
func TestLimitsOnASmallNode(t *testing.T) {
	cluster.MeasuresMemory(t)
	c := cluster.Prepare(t, 1)
	c.Configure(1, fmt.Sprintf("vm_memory_high_watermark.absolute = %d", memoryCap*4/10))
	start := fmt.Sprintf("ulimit -d %d && bin/warren cluster start-node --dir '%s' 1", memoryCap>>10, c.Dir)
	if out, err := c.Shell(start).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", start, err, out)
	}
	defer bystander(t, c)()
	for _, tc := range append(objectLimits(), requestLimits()...) {
		t.Run(tc.name, func(t *testing.T) { tc.check(t, c) })
	}
	t.Run("numbers that are not finite", func(t *testing.T) { refusesNonFiniteNumbers(t, c) })
	t.Run("large messages", func(t *testing.T) { limitsFetchedBytes(t, c) })
	t.Run("request head", func(t *testing.T) { limitsRequestHead(t, c) })
	t.Run("unfinished requests", func(t *testing.T) { servesBesideUnfinishedRequests(t, c) })
	if status, export := harness.HTTPAPI(t, c, 1, "GET", "definitions", ""); status != http.StatusOK {
		t.Errorf("export: got %d %.300s", status, export)
	} else if status, answer := harness.HTTPAPI(t, c, 1, "POST", "definitions", export); status != http.StatusNoContent {
		t.Errorf("import of the export, which has objects at their limits: got %d %.300s", status, answer)
	}
	if strings.Contains(c.Log(1), "panic") {
		t.Error("a request caused a panic")
	}
}

func (tc limitCase) check(t *testing.T, c *cluster.Cluster) {
	for _, n := range []int{tc.most, 10 * tc.most} {
		verb, path, body := tc.request(n)
		before := c.ProcessorTime(1)
		status, answer := harness.HTTPAPI(t, c, 1, verb, path, body)
		if spent := c.ProcessorTime(1) - before; spent > answerTime {
			t.Errorf("%s of %d: the node spent %v, want at most %v", tc.name, n, spent, answerTime)
		} else if spent > answerTime/4 {
			t.Logf("%s of %d: the node spent %v", tc.name, n, spent)
		}
		refused := status/100 == 4 || strings.Contains(answer, `"outcome":"refused"`)
		switch {
		case status >= 500, n == tc.most && refused != tc.invalid:
			t.Errorf("%s of %d: got %d %.300s", tc.name, n, status, answer)
		case n > tc.most && (!refused || !strings.Contains(answer, tc.refusal)):
			t.Errorf("%s of %d: got %d %.300s, want a refusal with %q", tc.name, n, status, answer, tc.refusal)
		}
	}
}

// bystander publishes and gets messages until stop is called. It fails the test if it is refused or blocked.
func bystander(t *testing.T, c *cluster.Cluster) (stop func()) {
	conn, err := amqp.Dial(c.URI(1))
	if err != nil {
		t.Fatal(err)
	}
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 100))
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("bystander", false, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ; {
			select {
			case <-done:
				return
			case b := <-blocked:
				t.Errorf("another client was blocked: %+v", b)
				return
			case <-tick:
			}
			err := ch.Publish("", "bystander", false, false, amqp.Publishing{})
			if _, _, getErr := ch.Get("bystander", true); err != nil || getErr != nil {
				t.Errorf("another client failed: publish %v, get %v", err, getErr)
				return
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
		_ = conn.Close() // the node ends with the test
	}
}

func refusesNonFiniteNumbers(t *testing.T, c *cluster.Cluster) {
	if conn, err := amqp.DialConfig(c.URI(1), amqp.Config{Properties: amqp.Table{"weight": math.NaN()}}); err == nil {
		defer conn.Close()
		t.Error("a client with the property NaN was let in")
	}
	conn, err := amqp.Dial(c.URI(1))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Publish("", "values", false, false, amqp.Publishing{Headers: amqp.Table{"weight": math.NaN()}})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, way := range []string{"peek", "get"} {
		cluster.Eventually(t, 10*time.Second, way+" shows a header that is NaN", func() bool {
			_, answer := harness.HTTPAPI(t, c, 1, "POST", "queues/%2F/values/"+way, `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`)
			return strings.Contains(answer, `"weight":"NaN"`)
		})
	}
	_, err = ch.QueueDeclare("odd", true, false, false, false, amqp.Table{"weight": math.Inf(1)})
	if err == nil || !strings.Contains(err.Error(), "must be finite") {
		t.Errorf("declare with an infinite argument: got %v, want a refusal", err)
	}
}

// limitsFetchedBytes asks for 100 MB of messages whose bytes take six each in JSON.
func limitsFetchedBytes(t *testing.T, c *cluster.Cluster) {
	conn, err := amqp.Dial(c.URI(1))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("large", true, false, false, false, nil)
	}
	if err == nil { // a flood that outruns the disk would rightly raise the memory alarm
		err = ch.Confirm(false)
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
	for i := 0; i < 100 && err == nil; i++ {
		err = ch.Publish("", "large", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1_000_000)})
		<-confirms
	}
	if err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, time.Minute, "the messages are in the queue", func() bool {
		_, answer := harness.HTTPAPI(t, c, 1, "GET", "queues/%2F/large?columns=messages", "")
		return answer == `{"messages":100}`
	})
	for _, count := range []int{30, 500} {
		status, answer := harness.HTTPAPI(t, c, 1, "POST", "queues/%2F/large/peek", fmt.Sprintf(`{"count":%d,"truncate":1048576}`, count))
		if status != http.StatusBadRequest || !strings.Contains(answer, "32 MiB") {
			t.Errorf("peek at %d: got %d %.200s, want a refusal", count, status, answer)
		}
	}
	status, answer := harness.HTTPAPI(t, c, 1, "POST", "queues/%2F/large/get", `{"count":10000,"ackmode":"ack_requeue_true","encoding":"auto"}`)
	if got := strings.Count(answer, "payload_bytes"); status != http.StatusOK || got < 1 || got > 6 {
		t.Errorf("get: got %d with %d messages, want 200 with 1 to 6", status, got)
	}
}

func limitsRequestHead(t *testing.T, c *cluster.Cluster) {
	for size, want := range map[int]string{63 << 10: " 200 ", 640 << 10: " 431 "} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(c.HTTPAddress(1), "http://"))
		if err != nil {
			t.Fatal(err)
		}
		var sending sync.WaitGroup // the node answers without reading everything
		sending.Go(func() {
			fmt.Fprintf(conn, "GET /api/health/checks/is-in-service HTTP/1.1\r\nHost: h\r\nX: %s\r\n\r\n", xs(size))
		})
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, want) {
			t.Errorf("%d bytes: got %q, %v; want%s", size, line, err, want)
		}
		_ = conn.Close()
		sending.Wait()
	}
}

// servesBesideUnfinishedRequests begins more requests than the listener has connections.
func servesBesideUnfinishedRequests(t *testing.T, c *cluster.Cluster) {
	for range 1100 {
		conn, err := net.Dial("tcp", strings.TrimPrefix(c.HTTPAddress(1), "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		const head = "PUT /api/queues/%2F/q HTTP/1.1\r\nHost: h\r\nAuthorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\nContent-Length: 2\r\n\r\n{"
		_, _ = io.WriteString(conn, head) // it may have yielded already
	}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, path := range []string{"health/checks/is-in-service", "overview"} {
		answer, err := client.Get(strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1) + "/api/" + path)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		_ = answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			t.Errorf("%s: got %d, want 200", path, answer.StatusCode)
		}
	}
}
