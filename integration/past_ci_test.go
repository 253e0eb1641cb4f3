//go:build ci

package integration

import (
	"bytes"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func getAs(t *testing.T, c *cluster.Cluster, user, path string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), "GET", c.HTTPAddress(1)+"/api/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth(user, "secret")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // a cut answer fails the checks
	return string(text)
}

// The next user of a virtual host's name does not see the past of the one before, and the failure of a shovel ends with it.
func TestThePastOfADeletedVirtualHost(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	asTenant := func(path string) string { return getAs(t, c, "tenant", path) }
	create := func() {
		harness.HTTPAPI(t, c, 1, "PUT", "vhosts/let", "{}")
		harness.HTTPAPI(t, c, 1, "PUT", "permissions/let/tenant", `{"configure":".*","write":".*","read":".*"}`)
		harness.HTTPAPI(t, c, 1, "PUT", "queues/let/q", "{}")
	}
	harness.HTTPAPI(t, c, 1, "PUT", "users/tenant", `{"password":"secret","tags":"management"}`)
	create()
	harness.HTTPAPI(t, c, 1, "PUT", "policies/let/p", `{"pattern":"q","definition":{"max-length":5}}`)
	harness.HTTPAPI(t, c, 1, "POST", "exchanges/let/amq.default/publish", `{"properties":{},"routing_key":"q","payload":"m","payload_encoding":"string"}`)
	c.Ctl(1, "set_parameter", "shovel", "s", `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp:///none","dest-queue":"b"}`)
	const chart, one = "queues/let/q?lengths_age=600&lengths_incr=5&columns=messages_details", `"sample":1,`
	cluster.Eventually(t, harness.Hang, "the tenant sees the sample and the event", func() bool {
		return strings.Contains(asTenant(chart), one) && strings.Contains(asTenant("incidents"), "policies")
	})
	harness.HTTPAPI(t, c, 1, "DELETE", "vhosts/let", "")
	create()
	if seen := asTenant(chart) + asTenant("incidents") + asTenant("events"); strings.Contains(seen, one) || strings.Contains(seen, "policies") {
		t.Errorf("the next tenant sees %s", seen)
	}
	for _, told := range []string{"shovel 's' failed", "shovel 's' was deleted"} {
		cluster.Eventually(t, harness.Hang, told, func() bool {
			_, all := harness.HTTPAPI(t, c, 1, "GET", "events", "")
			return strings.Contains(all, told)
		})
		harness.HTTPAPI(t, c, 1, "DELETE", "parameters/shovel/%2F/s", "")
	}
}

// Clients read the first sample without asking whether there is one.
func TestAYoungNodeHasASample(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.DeclareQueue(t, c, 1, "q")
	if _, got := harness.HTTPAPI(t, c, 1, "GET", "queues?lengths_age=86400&lengths_incr=3600&columns=messages_details", ""); !strings.Contains(got, `"sample":0,`) {
		t.Errorf("the queues are %s", got)
	}
}

// Whoever is told that nothing was lost has seen all virtual hosts.
func TestIncidentsClaimNothingOfHiddenVirtualHosts(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.HTTPAPI(t, c, 1, "PUT", "users/on-call", `{"password":"secret","tags":"monitoring"}`)
	harness.HTTPAPI(t, c, 1, "PUT", "users/tenant", `{"password":"secret","tags":"management"}`)
	harness.DeclareQueue(t, c, 3, "alone")
	c.Kill(3)
	for user, want := range map[string]string{"on-call": "1 queue went down", "tenant": "Nothing was lost in the virtual hosts that are shown"} {
		cluster.Eventually(t, harness.Hang, user+" is told: "+want, func() bool { return strings.Contains(getAs(t, c, user, "incidents"), want) })
	}
}

// The history and the alert still know of a loss when the only node that had heard of it has crashed right afterwards.
func TestALossOutlivesTheNodeThatFoundIt(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	began := time.Now()
	const body = "this body will be damaged"
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/q", `{"durable":true}`)
	for _, payload := range []string{body, "this one stays whole"} {
		harness.HTTPAPI(t, c, 1, "POST", "exchanges/%2F/amq.default/publish",
			`{"properties":{"delivery_mode":2},"routing_key":"q","payload":"`+payload+`","payload_encoding":"string"}`)
	}
	c.StopNode(1)
	c.Provoked = "is damaged"
	damageText(t, filepath.Join(c.DataDir(1), "queues"), body)
	c.StartNode(1)
	told := func() bool {
		_, all := harness.HTTPAPI(t, c, 1, "GET", "events?kind=loss", "")
		return strings.Contains(all, "queue 'q' lost")
	}
	cluster.Eventually(t, harness.Hang, "the loss is told and stored", func() bool {
		harness.HTTPAPI(t, c, 1, "POST", "queues/%2F/q/get", `{"count":2,"ackmode":"ack_requeue_true","encoding":"auto"}`)
		_, err := os.Stat(filepath.Join(c.DataDir(1), "history", "losses"))
		return told() && err == nil
	})
	c.Kill(1)
	c.StartNode(1)
	cluster.Eventually(t, harness.Hang, "the loss is told after the crash", told)
	if at := sumOfMetric(t, c, 1, "warren_last_loss_timestamp_seconds"); at < float64(began.Unix()) {
		t.Errorf("the metric has %v as the time of the last loss", at)
	}
}

// damageText changes a byte of the text in each file under dir that has it.
func damageText(t *testing.T, dir, text string) {
	t.Helper()
	damaged := 0
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		at := bytes.Index(b, []byte(text))
		if at < 0 {
			return err
		}
		b[at] ^= 1
		damaged++
		return os.WriteFile(path, b, 0o600)
	})
	if err != nil || damaged == 0 {
		t.Fatalf("%d files were damaged: %v", damaged, err)
	}
}
