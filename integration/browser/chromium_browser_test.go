//go:build browser

package browser

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"warren/integration/cluster"
)

const browserTimeout = time.Minute // for what a page shall show; other tests may keep the machine busy

// browser is a headless Chromium with one page. It is steered through a pipe, in the DevTools protocol.
type browser struct {
	t       testing.TB
	in      *os.File
	session string
	home    string // address of the page

	mu       sync.Mutex
	calls    int
	answers  map[int]chan devtoolsMessage
	troubles []string // what the page wrote as an error, and requests that failed
}

type devtoolsMessage struct {
	ID     int             `json:"id"`
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
	Result json.RawMessage `json:"result"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error"`
}

// startBrowser starts Chromium, which ends with the test.
func startBrowser(t testing.TB, home string) *browser {
	t.Helper()
	fromTest, toChromium, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromChromium, toTest, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	profile := t.TempDir()
	cmd := exec.Command("chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		"--host-resolver-rules=MAP *.test 127.0.0.1", "--proxy-bypass-list=*.test", // see siteNamed
		"--remote-debugging-pipe", "--user-data-dir="+profile, "about:blank")
	cmd.ExtraFiles = []*os.File{fromTest, toTest}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatalf("start Chromium: %v; make console-test installs it", err)
	}
	b := &browser{t: t, in: toChromium, home: home, answers: map[int]chan devtoolsMessage{}}
	var reader sync.WaitGroup
	reader.Go(func() { b.read(fromChromium) })
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // its other processes write to the profile, too
		_ = cmd.Wait()
		cluster.Eventually(t, browserTimeout, "Chromium's profile can be removed", func() bool { return os.RemoveAll(profile) == nil })
		_, _, _, _ = toChromium.Close(), toTest.Close(), fromTest.Close(), fromChromium.Close()
		reader.Wait()
	})
	b.attach()
	return b
}

// siteNamed gives the URL of a server on 127.0.0.1 a host name that ends in .test. The browser takes that host for another site, and
// for no secure context, so it sends no Sec-Fetch-Site there.
func siteNamed(name, address string) string {
	return strings.Replace(address, "127.0.0.1", name+".test", 1)
}

func (b *browser) attach() {
	b.t.Helper()
	var targets struct {
		Infos []struct{ TargetID, Type string } `json:"targetInfos"`
	}
	b.call("Target.getTargets", nil, &targets)
	for _, target := range targets.Infos {
		if target.Type == "page" {
			var attached struct{ SessionID string }
			b.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
			b.session = attached.SessionID
		}
	}
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(domain+".enable", nil, nil)
	}
}

// read hands answers to those who wait for them, and notes what went wrong in the page.
func (b *browser) read(from *os.File) {
	r := bufio.NewReader(from)
	for {
		text, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var m devtoolsMessage
		if err := json.Unmarshal(text[:len(text)-1], &m); err != nil {
			continue
		}
		b.mu.Lock()
		if wait := b.answers[m.ID]; wait != nil {
			delete(b.answers, m.ID)
			wait <- m
		} else if trouble := troubleOf(m); trouble != "" {
			b.troubles = append(b.troubles, trouble)
		}
		b.mu.Unlock()
	}
}

func troubleOf(m devtoolsMessage) string {
	var p struct {
		Type             string
		Args             []struct{ Value, Description any }
		Entry            struct{ Level, Text, URL string }
		ExceptionDetails struct {
			Exception struct{ Description string }
		}
	}
	_ = json.Unmarshal(m.Params, &p) // what cannot be read has no trouble in it
	switch {
	case m.Method == "Runtime.exceptionThrown":
		return p.ExceptionDetails.Exception.Description
	case m.Method == "Runtime.consoleAPICalled" && (p.Type == "error" || p.Type == "warning"):
		return fmt.Sprint("console: ", p.Args)
	case m.Method == "Log.entryAdded" && p.Entry.Level == "error":
		return p.Entry.Text + " " + p.Entry.URL
	}
	return ""
}

// call asks the browser to do something, and reads the answer into result, if that is not nil.
func (b *browser) call(method string, params map[string]any, result any) {
	b.t.Helper()
	if err := b.try(method, params, result); err != nil {
		b.t.Fatal(err)
	}
}

// try is call that returns the browser's refusal.
func (b *browser) try(method string, params map[string]any, result any) error {
	b.t.Helper()
	wait := make(chan devtoolsMessage, 1)
	b.mu.Lock()
	b.calls++
	id := b.calls
	b.answers[id] = wait
	b.mu.Unlock()
	request := map[string]any{"id": id, "method": method}
	if params != nil {
		request["params"] = params
	}
	if b.session != "" {
		request["sessionId"] = b.session
	}
	text, err := json.Marshal(request)
	if err == nil {
		_, err = b.in.Write(append(text, 0))
	}
	if err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
	select {
	case m := <-wait:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result != nil {
			if err := json.Unmarshal(m.Result, result); err != nil {
				b.t.Fatalf("%s: %v", method, err)
			}
		}
	case <-time.After(browserTimeout):
		b.t.Fatalf("%s: no answer", method)
	}
	return nil
}

// eval runs a script in the page and returns its value. It fails if the browser leaves the page meanwhile.
func (b *browser) eval(script string) (any, error) {
	b.t.Helper()
	var answer struct {
		Result           struct{ Value any }
		ExceptionDetails *struct {
			Exception struct{ Description string }
		}
	}
	request := map[string]any{"expression": script, "awaitPromise": true, "returnByValue": true}
	if err := b.try("Runtime.evaluate", request, &answer); err != nil {
		return nil, err
	}
	if answer.ExceptionDetails != nil {
		return nil, errors.New(answer.ExceptionDetails.Exception.Description)
	}
	return answer.Result.Value, nil
}

// wait waits until a script's value is true.
func (b *browser) wait(what, script string) {
	b.t.Helper()
	var err error
	for end := time.Now().Add(browserTimeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		var ok any
		ok, err = b.eval(script)
		if ok == true {
			return
		}
	}
	shown, _ := b.eval(`document.body.innerText`)
	b.t.Fatalf("%s: not within %v (%v); the page shows\n%v", what, browserTimeout, err, shown)
}

// quoted is a text as a literal of JavaScript.
func quoted(text string) string {
	out, _ := json.Marshal(text) // a string always has an encoding
	return string(out)
}

// sees waits until the page shows all of the texts.
func (b *browser) sees(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.wait("the page shows "+quoted(text), `document.body.innerText.replace(/\s+/g, ' ').includes(`+quoted(text)+`)`)
	}
}

// click clicks the button, link or summary with that text or label, in the dialog if one is open.
func (b *browser) click(text string) {
	b.t.Helper()
	b.wait("there is a button or link "+quoted(text), `(() => {
		const all = (document.querySelector('dialog[open]') ?? document).querySelectorAll('button, a, summary');
		const found = [...all].find((e) => (e.innerText.trim() === `+quoted(text)+` || e.ariaLabel === `+quoted(text)+` || e.title === `+quoted(text)+`) && !e.disabled && e.checkVisibility());
		if (!found) return false;
		found.click();
		return true;
	})()`)
}

// fill types into fields of a form, by their names.
func (b *browser) fill(fields map[string]string) {
	b.t.Helper()
	for name, value := range fields {
		b.wait("there is a field "+name, fmt.Sprintf(`(() => {
			const field = document.querySelector('[name=%s]');
			if (!field) return false;
			field.value = %s;
			field.dispatchEvent(new Event('input', { bubbles: true }));
			return true;
		})()`, quoted(name), quoted(value)))
	}
}

// look sets the colours that the system prefers, and the width of the page.
func (b *browser) look(theme string, width int) {
	b.t.Helper()
	b.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": theme}}}, nil)
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 860, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
}

// open goes to a screen and waits until it has its figures.
func (b *browser) open(screen string) {
	b.t.Helper()
	if _, err := b.eval(`location.hash = ` + quoted("#/"+screen)); err != nil {
		b.t.Fatal(err)
	}
	b.ready()
}

func (b *browser) ready() {
	b.t.Helper()
	b.wait("the screen is loaded", `!!document.querySelector('main h1') && !document.querySelector('main .empty[role=status], main .loading')`)
}

// still waits until all transitions have ended and charts have taken their width, which they do in the next frame.
func (b *browser) still() {
	b.t.Helper()
	b.wait("nothing moves", `Promise.allSettled(document.getAnimations().filter(a => a instanceof CSSTransition).map(a => a.finished))
		.then(() => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done(true)))))`)
}

// whole writes all of the page to a file, in PNG.
func (b *browser) whole(file string, width int) {
	b.t.Helper()
	height, err := b.eval(`document.documentElement.scrollHeight`)
	if err != nil {
		b.t.Fatal(err)
	}
	b.picture(file, width, int(height.(float64)))
}

// picture writes what the page shows to a file, in the format that its name ends with: webp or png.
func (b *browser) picture(file string, width, height int) {
	b.t.Helper()
	var shot struct{ Data string }
	b.call("Page.captureScreenshot", map[string]any{
		"format": strings.TrimPrefix(filepath.Ext(file), "."), "quality": 82, "captureBeyondViewport": true, "clip": map[string]any{"x": 0, "y": 0, "width": width, "height": height, "scale": 1},
	}, &shot)
	content, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(file, content, 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// clean fails the test if something went wrong in the page, but for what contains one of the texts.
func (b *browser) clean(where string, but ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, trouble := range b.troubles {
		expected := false
		for _, text := range but {
			expected = expected || strings.Contains(trouble, text)
		}
		if !expected {
			b.t.Errorf("%s: %s", where, trouble)
		}
	}
	b.troubles = nil
}

// namesControls fails the test if a screen reader has no name for something that can be used.
func (b *browser) namesControls(where string) {
	b.t.Helper()
	var tree struct {
		Nodes []struct {
			Ignored    bool
			Role, Name struct{ Value string }
		}
	}
	b.call("Accessibility.getFullAXTree", nil, &tree)
	for _, n := range tree.Nodes {
		switch n.Role.Value {
		case "button", "link", "textbox", "searchbox", "combobox", "checkbox", "spinbutton", "image":
			if !n.Ignored && n.Name.Value == "" {
				b.t.Errorf("%q has a %s without a name", where, n.Role.Value)
			}
		}
	}
}

// Keys, by their codes.
const (
	keyTab   = 9
	keyEnter = 13
)

func (b *browser) press(key rune) {
	b.t.Helper()
	name := map[rune]string{keyTab: "Tab", keyEnter: "Enter"}[key]
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": name, "windowsVirtualKeyCode": key, "text": string(key)}, nil)
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": name, "windowsVirtualKeyCode": key}, nil)
}

// tabTo presses Tab until the control with a text has the focus.
func (b *browser) tabTo(text string) {
	b.t.Helper()
	for range 100 {
		b.press(keyTab)
		if there, _ := b.eval(`document.activeElement.innerText.trim() === ` + quoted(text)); there == true {
			return
		}
	}
	b.t.Fatalf("the keyboard does not reach %q", text)
}
