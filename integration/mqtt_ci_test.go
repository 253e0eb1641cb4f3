//go:build ci

package integration

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// mqttExample is a block of docs/applications/mqtt.md.
func mqttExample(t *testing.T, block int) string {
	t.Helper()
	page, err := os.ReadFile("../docs/applications/mqtt.md")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(string(page), -1)[block][1]
}

// TestMQTTPage runs the first example of docs/applications/mqtt.md with Debian's Mosquitto clients.
func TestMQTTPage(t *testing.T) {
	t.Parallel()
	hosts := []string{"rabbitmqctl", "bin/rabbitmqctl -n rabbit1@localhost"}
	c := cluster.StartEachConfigured(t, 3, func(node int) string {
		port := harness.FreePort(t)
		hosts = append(hosts, fmt.Sprint("-h host", node), fmt.Sprint("-h 127.0.0.1 -p ", port))
		return strings.Replace(mqttExample(t, 0), "1883", strconv.Itoa(port), 1)
	})
	run := func(lines string) string {
		t.Helper()
		out, err := c.Shell("set -e\n" + strings.NewReplacer(hosts...).Replace(lines)).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v:\n%s", lines, err, out)
		}
		return string(out)
	}
	run(mqttExample(t, 1))
	c.Kill(1)
	if out := run(mqttExample(t, 2)); out != "close the valve\n" {
		t.Fatalf("the device prints %q", out)
	}

	c.Ctl(2, "add_vhost", "mapped")
	c.Ctl(2, "set_permissions", "-p", "mapped", "guest", ".*", ".*", ".*")
	c.Ctl(2, "set_global_parameter", "mqtt_port_to_vhost_mapping", `{"`+strings.Fields(hosts[5])[3]+`":"mapped"}`)
	run("mosquitto_sub -h host2 -i other -c -q 1 -t a -E")
	harness.HasAll(t, c.Ctl(2, "list_queues", "-p", "mapped", "name"), "mqtt-subscription-otherqos1")
}
