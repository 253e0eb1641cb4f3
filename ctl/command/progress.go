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

// What a terminal gets that a pipe does not.

// isTerminal says whether w is a terminal.
func isTerminal(w io.Writer) bool {
	f, isFile := w.(*os.File)
	return isFile && term.IsTerminal(int(f.Fd()))
}

// uncoloured drops the escape sequences of colours and bold type: NO_COLOR is set.
type uncoloured struct{ w io.Writer }

var colours = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Write implements io.Writer; a sequence is always within one write.
func (u uncoloured) Write(b []byte) (int, error) {
	if _, err := u.w.Write(colours.ReplaceAll(b, nil)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// progress is a line on the terminal that is drawn again and again; its methods do nothing where there is no terminal.
type progress struct {
	w       io.Writer
	visible bool
}

// progress shows how far a command is, on standard error if that is a terminal and -q was not given.
func (c *call) progress() *progress {
	if !isTerminal(c.env.Stderr) || c.set["quiet"] || c.set["silent"] || c.format.Machine() {
		return &progress{}
	}
	return &progress{w: c.env.Stderr}
}

// draw puts a line in the place of the one before.
func (p *progress) draw(line string) {
	if p.w == nil {
		return
	}
	p.visible = true
	print(p.w, "\r\x1b[K"+line)
}

// end takes the line away.
func (p *progress) end() {
	if p.visible {
		print(p.w, "\r\x1b[K")
		p.visible = false
	}
}

// bar is one line: a bar, counts, rate, and how long it will take.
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
