package command

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"golang.org/x/term"
)

// This file has the output that is meant only for terminals: colours and progress bars.

// isPiped says whether w is a file or a pipe.
func isPiped(w io.Writer) bool {
	if filter, ok := w.(uncoloured); ok {
		w = filter.w
	}
	_, isFile := w.(*os.File)
	return isFile && !isTerminal(w)
}

// isTerminal says whether w is a terminal.
func isTerminal(w io.Writer) bool {
	f, isFile := w.(*os.File)
	return isFile && term.IsTerminal(int(f.Fd()))
}

// uncoloured is a writer that drops the escape sequences for colours and bold type. It is used when NO_COLOR is set.
type uncoloured struct{ w io.Writer }

var colours = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Write implements io.Writer; a sequence is always within one write.
func (u uncoloured) Write(b []byte) (int, error) {
	if _, err := u.w.Write(colours.ReplaceAll(b, nil)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// progress is a status line on the terminal that is redrawn in place. Its methods do nothing if w is nil.
type progress struct {
	w       io.Writer
	visible bool
}

// progress returns the command's status line. It is drawn only if standard error is a terminal, and the output is neither quiet nor
// machine-readable.
func (c *call) progress() *progress {
	if !isTerminal(c.env.Stderr) || c.set["quiet"] || c.set["silent"] || c.format.Machine() {
		return &progress{}
	}
	return &progress{w: c.env.Stderr}
}

// draw replaces the status line.
func (p *progress) draw(line string) {
	if p.w == nil {
		return
	}
	p.visible = true
	print(p.w, "\r\x1b[K"+line)
}

// end erases the status line.
func (p *progress) end() {
	if p.visible {
		print(p.w, "\r\x1b[K")
		p.visible = false
	}
}

// bar formats a progress bar with the counts, the rate and the remaining time.
func bar(unit string, done, total uint64, rate float64, left time.Duration) string {
	const width = 30
	filled := width
	if total > 0 {
		filled = int(min(done, total) * width / total)
	}
	text := fmt.Sprintf("[%s%s] %d of %d %s, %.0f/s", strings.Repeat("#", filled), strings.Repeat(" ", width-filled), done, total, unit, rate)
	if done > 0 && done < total && rate > 0 {
		text += fmt.Sprintf(", about %v left", left.Round(time.Second))
	}
	return text
}
