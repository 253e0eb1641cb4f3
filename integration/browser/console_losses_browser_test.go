//go:build browser

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleSavesNoLossWithoutConsent presses Enter in forms whose change loses something. SCREENSHOTS= names a directory for pictures.
func TestConsoleSavesNoLossWithoutConsent(t *testing.T) {
	c := cluster.Start(t, 2)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	for name, part := range map[string]func(scene){
		"Policy": scene.enterSavesNoLossyPolicy, "Alteration": scene.consentCoversOneKind, "Import": scene.importAsksForConsent,
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			s := scene{b, t, c}
			s.run(`document.querySelector('dialog')?.close()`)
			part(s)
			b.clean(name, "409")
		})
	}
}

// accept ticks the checkbox of the loss whose label has a text.
func (b *browser) accept(text string) {
	b.t.Helper()
	b.wait("the dialog asks to accept "+quoted(text), `(label => (label?.click(), !!label))(
		[...document.querySelectorAll('dialog .losses label')].find((label) => label.innerText.includes(`+quoted(text)+`)))`)
}

// submitAccepting submits a dialog unless it asks for consent already, accepts the losses whose labels have the texts, and submits it again.
func (b *browser) submitAccepting(action string, losses ...string) {
	b.t.Helper()
	b.wait("the dialog asks for consent", `(box => {
		if (!box.querySelector('.losses')) box.querySelector('[type=submit]:enabled')?.click();
		return !!box.querySelector('.losses');
	})(document.querySelector('dialog'))`)
	for _, text := range losses {
		b.accept(text)
	}
	b.submit(action)
	b.clean("a refusal for a loss", "409")
}

// pressEnterIn presses Enter in a field of the dialog.
func (s scene) pressEnterIn(name string) {
	s.t.Helper()
	s.run(fmt.Sprintf(`document.querySelector('dialog [name=%s]').focus({ preventScroll: true })`, quoted(name)))
	s.press(keyEnter)
}

// showsLosses waits until the dialog has so many checkboxes for losses, and the first of them is in view.
func (s scene) showsLosses(count int) {
	s.t.Helper()
	s.wait(fmt.Sprint(count, " losses are asked about, and in view"), fmt.Sprintf(`(boxes => {
		if (boxes.length !== %d) return false;
		const { x, y, width, height } = boxes[0].getBoundingClientRect();
		return document.elementFromPoint(x + width / 2, y + height / 2) === boxes[0];
	})(document.querySelectorAll('dialog .losses input'))`, count))
}

func (s scene) enterSavesNoLossyPolicy() {
	s.put("policies/%2F/mirrors", `{"pattern":"^invoices$","definition":{"ha-mode":"all"}}`)
	s.queue("invoices", 100)
	s.open("policies")
	s.click("Add a policy")
	s.set("name", "short", "pattern", "^invoices$", "priority", "1", "max-length", "10")
	s.sees("would drop up to 90 messages") // the preview has come, so it does not stop the form
	s.pressEnterIn("name")
	for _, size := range [][2]int{{360, 640}, {640, 320}, {1280, 600}, {1280, 860}} {
		s.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": false}, nil)
		for _, end := range []string{"0", "1e6"} {
			s.run(`document.querySelector('dialog').scrollTop = ` + end)
			s.showsLosses(2)
		}
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			s.picture(filepath.Join(dir, fmt.Sprintf("losses-%dx%d.png", size[0], size[1])), size[0], size[1])
		}
	}
	s.namesControls("the losses of a policy")
	s.pressEnterIn("name")
	s.accept("less safe")
	s.pressEnterIn("name")
	s.run(`document.querySelector('dialog form').requestSubmit()`)
	s.showsLosses(2)

	// Consent to one limit does not cover another.
	s.accept("drop up to 90 messages")
	s.set("max-length", "5")
	s.pressEnterIn("name")
	s.sees("would drop up to 95 messages")
	s.showsLosses(2)
	harness.Holds(s.t, s.c, "invoices", 100)

	s.accept("less safe")
	s.accept("drop up to 95 messages")
	s.submit("Add")
	harness.Holds(s.t, s.c, "invoices", 5)
}

func (s scene) consentCoversOneKind() {
	s.put("queues/%2F/jobs", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	harness.PublishBodies(s.t, s.c, 1, "jobs", 1, 100, 10)
	s.open("queues/%2F/jobs?tab=about")
	s.click("Alter")
	s.set("type", "classic", "x-max-length", "10", "x-expires", "60000")
	s.pressEnterIn("x-max-length")
	s.showsLosses(3)
	s.accept("less safe")
	s.sees("--accept copies:jobs")
	s.pressEnterIn("x-max-length")
	s.showsLosses(3)
	s.has("queues/%2F/jobs", `"type":"quorum"`)
	harness.Holds(s.t, s.c, "jobs", 100)

	s.set("x-max-length", "", "x-expires", "")
	s.submitAccepting("Alter it", "less safe")
	s.has("queues/%2F/jobs", `"type":"classic"`)
	harness.Holds(s.t, s.c, "jobs", 100)
}

func (s scene) importAsksForConsent() {
	s.queue("reports", 100)
	s.open("definitions")
	s.run(`(input => {
		const chosen = new DataTransfer();
		const policies = [{ vhost: '/', name: 'few', pattern: '^reports$', definition: { 'max-length': 10 } }];
		chosen.items.add(new File([JSON.stringify({ policies })], 'few.json'));
		input.files = chosen.files;
		input.dispatchEvent(new Event('change'));
	})(document.querySelector('input[type=file]'))`)
	s.sees("would drop up to 90 messages")
	s.click("Import")
	s.showsLosses(1)
	harness.Holds(s.t, s.c, "reports", 100)
	s.accept("drop up to 90 messages")
	s.submit("Import")
	harness.Holds(s.t, s.c, "reports", 10)
}
