package command

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"
)

// progress shows a progress bar on a terminal; elsewhere it prints a line when a measurement starts.
type progress struct {
	w        io.Writer
	terminal bool
	mu       sync.Mutex
}

func newProgress(w io.Writer) *progress {
	f, isFile := w.(*os.File)
	return &progress{w: w, terminal: isFile && term.IsTerminal(int(f.Fd()))}
}

func (p *progress) say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.w, format+"\n", args...)
}

const (
	barWidth = 30
	barEvery = 200 * time.Millisecond
)

// begin shows the progress of a measurement, whose expected duration is about, until stop is called.
func (p *progress) begin(what string, about time.Duration) (stop func()) {
	if !p.terminal {
		p.say("%s", what)
		return func() {}
	}
	end, done := make(chan struct{}), make(chan struct{})
	started := time.Now()
	go func() {
		defer close(done)
		tick := time.NewTicker(barEvery)
		defer tick.Stop()
		for {
			select {
			case <-end:
				fmt.Fprintf(p.w, "\r\x1b[K")
				return
			case <-tick.C:
				p.draw(what, time.Since(started), about)
			}
		}
	}()
	return func() { close(end); <-done }
}

func (p *progress) draw(what string, elapsed, about time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	full := min(int(float64(barWidth)*elapsed.Seconds()/max(about.Seconds(), 0.1)), barWidth)
	fmt.Fprintf(p.w, "\r\x1b[K[%s%s] %s %.0f s", strings.Repeat("#", full), strings.Repeat("·", barWidth-full), what, elapsed.Seconds())
}
