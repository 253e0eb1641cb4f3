//go:build ci

package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// startWithMQTT returns a cluster, and the address of its first node.
func startWithMQTT(t *testing.T, nodes int) (*cluster.Cluster, string) {
	var addresses []string
	c := cluster.StartEachConfigured(t, nodes, func(int) string {
		addresses = append(addresses, harness.Loopback(harness.FreePort(t)))
		return "warren.mqtt_will_grace = 1s\nmqtt.listeners.tcp.1 = " + addresses[len(addresses)-1]
	})
	return c, addresses[0]
}

// leaveDevicesHalfway makes all that a backup has to hold, and returns the packet identifier of an unfinished delivery.
func leaveDevicesHalfway(t *testing.T, at string) uint16 {
	connect := func(id string) *harness.Gadget { return harness.GadgetAt(t, at, id, packet.V5, nil) }
	connect("away").On(packet.Filter{Text: "a/#", QoS: 2, NoLocal: true}, packet.Property{ID: packet.SubscriptionID, Number: 7}).Leave()
	connect("member").On(packet.Filter{Text: "$share/g/jobs", QoS: 1}).Leave()
	connect("mourner").On(packet.Filter{Text: "wills", QoS: 1}).Leave()
	reader := connect("reader").On(packet.Filter{Text: "b", QoS: 2})
	writer := harness.GadgetAt(t, at, "writer", packet.V5, &packet.Packet{Topic: "wills", Payload: []byte("gone"), QoS: 1})
	writer.Put("a/1", "waits", 1, false).Put("jobs", "job", 1, false)
	writer.Put("r/1", "first", 1, true).Put("r/1", "kept", 1, true).Put("r/2", "old", 1, true)
	writer.Put("b", "received", 2, false).Put("b", "sent", 2, false)
	received, sent := reader.Next("received"), reader.Next("sent")
	reader.Ask(&packet.Packet{Type: packet.PubRec, ID: received.ID}, packet.PubRel)
	holder := connect("holder")
	holder.Ask(&packet.Packet{Type: packet.Publish, ID: 99, QoS: 2, Topic: "a/2", Payload: []byte("held")}, packet.PubRec)
	return sent.ID
}

func devicesGoOn(t *testing.T, at string, sentAs uint16) {
	resume := func(id string) *harness.Gadget { return harness.GadgetAt(t, at, id, packet.V5, nil).Resumed() }
	away := resume("away")
	if id := away.Gets("waits").Properties.Number(packet.SubscriptionID, 0); id != 7 {
		t.Errorf("the subscription has the identifier %d", id)
	}
	holder := resume("holder").Ask(&packet.Packet{Type: packet.PubRel, ID: 99}, packet.PubComp)
	away.Gets("held")
	away.Put("a/3", "own", 1, false)
	holder.Put("a/3", "last", 1, false).Put("jobs", "new job", 1, false)
	away.Gets("last")
	resume("member").Gets("job", "new job")

	reader := resume("reader")
	released, err := reader.Answer(reader.Context(), packet.PubRel)
	reader.Did(err).Did(reader.Send(&packet.Packet{Type: packet.PubComp, ID: released.ID}))
	if m := reader.Gets("sent"); m.ID != sentAs || !m.Dup {
		t.Errorf("the delivery with the identifier %d goes on as %+v", sentAs, m)
	}
	resume("mourner").Gets("gone")
}

// A backup of three nodes comes back in one node that has the name of the first, and newer retained messages.
func TestMQTTInBackups(t *testing.T) {
	t.Parallel()
	p := &backupPage{t: t, root: t.TempDir()}
	c, at := startWithMQTT(t, 3)
	sentAs := leaveDevicesHalfway(t, at)
	harness.CleanGadget(t, at, "listener").On(packet.Filter{Text: "x"})
	cluster.Eventually(t, harness.Hang, "the node has its queue for QoS 0", func() bool {
		return strings.Contains(c.Ctl(1, "list_bindings"), "amq.mqtt.qos0.")
	})
	file := filepath.Join(p.root, "definitions.json")
	c.Ctl(1, "export_definitions", file)
	if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), "amq.mqtt.") {
		t.Errorf("the definitions: %v:\n%s", err, text)
	}
	p.says(p.shell(c, "warren backup create -n rabbit@host1 /backup/live", 0), "is complete")
	for node := range 3 {
		c.StopNode(3 - node)
	}
	p.shell(c, "warren backup create /backup/cold --from-data "+c.DataDir(1)+" "+c.DataDir(2)+" "+c.DataDir(3), 0)
	p.shell(c, "warren backup rehearse /backup/live", 0)

	fresh, at := startWithMQTT(t, 1)
	harness.GadgetAt(t, at, "early", packet.V311, nil).Put("r/2", "newer", 1, true).Leave()
	p.says(p.shell(fresh, "warren backup restore -n rabbit@new1 /backup/live", 69), "amq.mqtt.retained", "--if-not-empty")
	out := p.shell(fresh, "warren backup restore -n rabbit@new1 /backup/live --if-not-empty append", 0)
	p.says(out, "keeps what it has for a topic")
	if slices.ContainsFunc([]string{"amq.mqtt.qos0", "no binding"}, func(s string) bool { return strings.Contains(out, s) }) {
		t.Errorf("the restore says:\n%s", out)
	}
	harness.GadgetAt(t, at, "late", packet.V5, nil).On(packet.Filter{Text: "r/+", QoS: 1}).Gets("kept", "newer")

	cold, coldAt := startWithMQTT(t, 1)
	cold.Ctl(1, "import_definitions", file)
	p.shell(cold, "warren backup restore -n rabbit@new1 /backup/cold", 0)
	harness.GadgetAt(t, coldAt, "late", packet.V5, nil).On(packet.Filter{Text: "r/+", QoS: 1}).Gets("kept", "old")
	devicesGoOn(t, at, sentAs)
	devicesGoOn(t, coldAt, sentAs)
}

func TestAppendKeepsBothMessagesOfAPacketIdentifier(t *testing.T) {
	t.Parallel()
	p := &backupPage{t: t, root: t.TempDir()}
	hold := func(at, body string) *harness.Gadget {
		return harness.GadgetAt(t, at, "writer", packet.V5, nil).
			Ask(&packet.Packet{Type: packet.Publish, ID: 9, QoS: 2, Topic: "a", Payload: []byte(body)}, packet.PubRec)
	}
	c, at := startWithMQTT(t, 1)
	harness.GadgetAt(t, at, "reader", packet.V5, nil).On(packet.Filter{Text: "a", QoS: 1}).Leave()
	hold(at, "old")
	p.shell(c, "warren backup create -n rabbit@host1 /backup/b", 0)

	fresh, at := startWithMQTT(t, 1)
	writer := hold(at, "new")
	p.shell(fresh, "warren backup restore -n rabbit@new1 /backup/b --if-not-empty append", 0)
	reader := harness.GadgetAt(t, at, "reader", packet.V5, nil).Resumed()
	reader.Gets("old")
	writer.Ask(&packet.Packet{Type: packet.PubRel, ID: 9}, packet.PubComp)
	reader.Gets("new")
}
