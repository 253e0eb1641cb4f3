//go:build browser

package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// installPackage installs a package from npm for one test, and returns the directory that holds it.
func installPackage(t testing.TB, name, version string) string {
	t.Helper()
	dir := t.TempDir()
	install := exec.CommandContext(t.Context(), "npm", "install", "--prefix", dir, "--ignore-scripts", "--no-audit", name+"@"+version)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install %s: %v\n%s", name, err, out)
	}
	return filepath.Join(dir, "node_modules", name)
}

// loadAxe puts axe, a checker of accessibility, into the page. It stays there until the page is loaded again.
func (b *browser) loadAxe() {
	b.t.Helper()
	script, err := os.ReadFile(filepath.Join(installPackage(b.t, "axe-core", "4.14.1"), "axe.min.js"))
	if err == nil {
		_, err = b.eval(string(script) + "; true")
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// passesAxe fails the test if what the page shows has a serious or critical violation in either theme.
func (b *browser) passesAxe(where string, width int) {
	b.t.Helper()
	for _, theme := range []string{"dark", "light"} {
		b.look(theme, width)
		b.still()
		found, err := b.eval(`axe.run({ resultTypes: ['violations'], preload: false }).then(({ passes, violations }) => passes.length === 0
			? 'no rule was applied'
			: violations.filter((v) => ['serious', 'critical'].includes(v.impact))
				.map((v) => v.id + ' at ' + v.nodes[0].html.slice(0, 200) + ': ' + v.nodes[0].failureSummary).join('\n'))`)
		if found != "" {
			b.t.Errorf("%q, %s, %d pixels: %v (%v)", where, theme, width, found, err)
		}
	}
}

// consoleIsAccessible has axe check every screen, and takes the keyboard past the sidebar.
func consoleIsAccessible(t *testing.T, b *browser) {
	b.t = t
	b.loadAxe()
	for _, screen := range consoleScreens {
		b.open(screen)
		b.passesAxe(screen, 1280)
	}
	b.open("queues")
	b.tabTo("Skip to the content")
	b.press(keyEnter)
	b.press(keyTab)
	b.wait("the focus is on the same screen, past the sidebar", `location.hash === '#/queues' && document.activeElement.innerText === 'Declare a queue'`)
	b.clean("accessibility")
}
