//go:build soak

package integration

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// timeline is what happened in a chaos test.
type timeline struct{ faults, views, stalls []period }

var viewLine = regexp.MustCompile(`(?m)^time=(\S+) level=\w+ msg="(this node's copy (?:is master|follows the master))" node=(\S+) queue=(chaos\d) .*(epoch=\d+ view=\d+)`)

// viewsIn finds in a node's log when its copies took a new place in their queues.
func viewsIn(log string) (views []period) {
	for _, m := range viewLine.FindAllStringSubmatch(log, -1) {
		if at, err := time.Parse(time.RFC3339, m[1]); err == nil {
			views = append(views, period{at, at, fmt.Sprintf("%s: %s%s, %s", m[4], m[3], strings.TrimPrefix(m[2], "this node's copy"), m[5])})
		}
	}
	return views
}

func (l *timeline) text() string {
	var lines []string
	for kind, periods := range map[string][]period{"FAULT": l.faults, "  view": l.views, "  stall": l.stalls} {
		for _, p := range periods {
			lines = append(lines, fmt.Sprintf("%s %6.1f s  %-7s %s\n", p.from.UTC().Format("2006-01-02 15:04:05.000"), p.to.Sub(p.from).Seconds(), kind, p.what))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// picture has a row for each fault, with what followed until the next.
func (l *timeline) picture() string {
	const left, top, row, second, seconds = 300, 50, 20, 16, 40
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">`+
		`<rect width="100%%" height="100%%" fill="white"/><text x="8" y="18">Grey: the fault, until all nodes run again. `+
		`Red: a publisher waits for confirms. Blue: a new master or mirror.</text>`, left+second*seconds, top+row*len(l.faults))
	for s := 0; s < seconds; s += 5 {
		fmt.Fprintf(&b, `<text x="%d" y="%d">%d s</text>`, left+s*second, top-6, s)
	}
	for i, f := range l.faults {
		fmt.Fprintf(&b, "\n"+`<text x="8" y="%d">%s</text>`, top+i*row+12, html.EscapeString(f.what))
		draw := func(periods []period, colour string, inset int) {
			for _, p := range periods {
				if !p.to.Before(f.from) && (i+1 == len(l.faults) || p.to.Before(l.faults[i+1].from)) {
					fmt.Fprintf(&b, `<rect x="%.0f" y="%d" width="%.0f" height="%d" fill="%s"/>`,
						left+p.from.Sub(f.from).Seconds()*second, top+i*row+inset, max(2, p.to.Sub(p.from).Seconds()*second), 16-2*inset, colour)
				}
			}
		}
		draw(l.faults[i:i+1], "#ddd", 0)
		draw(l.stalls, "#d33", 5)
		draw(l.views, "#26c", 0)
	}
	return b.String() + "</svg>\n"
}

// writeTimeline puts timeline.txt and timeline.svg into a directory.
func (x *chaos) writeTimeline(dir string, faults []period) {
	x.ledger.mu.Lock()
	l := timeline{faults: faults, stalls: slices.Clone(x.ledger.stalls)}
	x.ledger.mu.Unlock()
	for i := 1; i <= x.c.Nodes; i++ {
		l.views = append(l.views, viewsIn(x.c.Log(i))...)
	}
	if len(l.views) == 0 {
		x.t.Error("the logs name no master: adapt viewLine to them")
	}
	for name, content := range map[string]string{"timeline.txt": l.text(), "timeline.svg": l.picture()} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			x.t.Error(err)
		}
	}
}
