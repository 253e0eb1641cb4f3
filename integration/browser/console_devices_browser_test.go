//go:build browser

package browser

import (
	"net/url"
	"testing"

	"warren/dataplane/door/mqtt/packet"
	"warren/integration/harness"
)

func TestConsoleFindsDevices(t *testing.T) {
	const id = "<b>meter</b>/7"
	f := harness.StartFleet(t, 1, "")
	f.LeaveSession(t, id)
	office := f.Connect(t, f.TCP, packet.Login{Version: packet.V5, ClientID: "office", Clean: true})
	office.Subscribe("<i>replies</i>/#", 0)
	office.Publish("orders/7", true)

	b := startBrowser(t, f.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	b.click("Devices")
	b.sees("2 devices")
	b.fill(map[string]string{"search": "meter"})
	b.sees("1 of 2 devices")
	b.click(id)
	b.sees("The device is not connected", "orders/+ 2", "$share/g/jobs 1", id+"qos1 running 1")
	b.open("devices/%2F/office")
	b.sees("MQTT 5-0", "Dropped messages 0", "<i>replies</i>/# 0", "The device has no queue")
	b.open("queues/%2F/amq.mqtt.retained?tab=messages")
	b.sees("The ring")
	b.wait("nothing is offered that would be refused", `!/Purge|Delete|Publish\b/.test(document.querySelector('main .head').innerText)`)
	b.showsWell("devices", []string{"devices", "devices/%2F/" + url.PathEscape(id), "devices/%2F/office"})
}

func TestConsoleDoesNotKnowTheBacklogOfALostNode(t *testing.T) {
	f := harness.StartFleet(t, 3, "")
	f.Ctl(1, "set_policy", "there", "^mqtt-subscription-", `{"ha-mode":"nodes","ha-params":["`+f.Name(3)+`"]}`)
	f.LeaveSession(t, "meter")
	for _, queue := range []string{"meterqos0", "meterqos1"} {
		f.Answers(t, "queues/%2F/mqtt-subscription-"+queue, `"node":"`+f.Name(3)+`"`, `"slave_nodes":[]`)
	}
	b := startBrowser(t, f.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	b.open("devices/%2F/meter")
	b.sees("meterqos1 running 0 0")
	f.Kill(3)
	b.sees("orders/+ 2", "meterqos1 down ? ?")
	b.showsWell("devices-down", []string{"devices", "devices/%2F/meter"})
}
