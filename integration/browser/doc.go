// Package browser drives the web console in a headless Chromium, against live clusters: `make console-test`.
package browser
