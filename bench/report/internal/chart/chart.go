// Package chart draws measurements as SVG: bars, and lines with a logarithmic vertical axis.
//
// It draws just what the benchmark pages need, so that a broker's dependencies include no fonts, PDF writers or typesetters.
package chart

import (
	"fmt"
	"html"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Size of every picture, and the space around what is drawn, in pixels.
const (
	width   = 900
	left    = 70
	right   = 20
	top     = 50
	bottom  = 50
	height  = 420 // of a Plot
	barStep = 44
	barSize = 28
)

const (
	ink   = "#24292f"
	faint = "#d0d7de"
	shade = "#fff3c4"
)

// colours distinguish the lines, also for readers with red-green colour blindness.
var colours = []string{"#0b6bcb", "#d1480f", "#12806a", "#8250df", "#9a6700", "#57606a"}

// Bar is one bar; Text is the value as it is written beside it.
type Bar struct {
	Name  string
	Value float64
	Text  string
}

// Bars draws horizontal bars from zero on, the first at the top. Their names stand above them.
func Bars(title string, bars []Bar) []byte {
	most := 0.0
	for _, b := range bars {
		most = max(most, b.Value)
	}
	c := newCanvas(title, top+barStep*len(bars)+10)
	room := float64(width - 2*right - 110) // the longest bar leaves room for its text
	for i, b := range bars {
		y := float64(top + i*barStep)
		long := 0.0
		if most > 0 {
			long = room * max(b.Value, 0) / most
		}
		c.text(right, y+10, "start", b.Name)
		c.add(`<rect x="%d" y="%.0f" width="%.1f" height="%d" rx="2" fill="%s"/>`, right, y+15, long, barSize-12, colours[i%len(colours)])
		c.text(right+long+8, y+28, "start", b.Text)
	}
	return c.end()
}

// Point is one value of a line.
type Point struct{ X, Y float64 }

// Line is a line of a Plot. Its points are in ascending order of X.
type Line struct {
	Name   string
	Points []Point
	Marks  bool // a dot at each point
}

// Plot is lines over a logarithmic vertical axis.
type Plot struct {
	Title, X, Y string
	Lines       []Line
	// Start is where the horizontal axis begins.
	Start float64
	// LogX makes the horizontal axis logarithmic, too. Start is then above 0.
	LogX bool
	// Least is where the vertical axis begins, above 0; smaller values are drawn there.
	Least float64
	// Shaded labels the span of the horizontal axis from From to To, which is shaded. If it is empty, nothing is shaded.
	Shaded   string
	From, To float64
}

// SVG draws the plot.
func (p Plot) SVG() []byte {
	x := axis{from: p.along(p.Start), to: p.along(max(p.Start, p.To)), low: left, high: width - right}
	y := axis{from: math.Floor(math.Log10(p.Least)), low: height - bottom, high: top}
	y.to = y.from + 1
	for _, l := range p.Lines {
		for _, pt := range l.Points {
			x.to = max(x.to, p.along(pt.X))
			y.to = max(y.to, math.Ceil(math.Log10(max(pt.Y, p.Least))))
		}
	}
	if p.LogX {
		x.to += 0.1 // room for the last number
	}
	if x.to == x.from {
		x.to++
	}
	c := newCanvas(p.Title, height)
	if p.Shaded != "" {
		from, to := x.at(p.along(p.From)), x.at(p.along(p.To))
		c.add(`<rect x="%.1f" y="%d" width="%.1f" height="%d" fill="%s"/>`, from, top, to-from, height-top-bottom, shade)
	}
	c.axes(p, x, y)
	for i, l := range p.Lines {
		c.line(l, colours[i%len(colours)], func(pt Point) (float64, float64) {
			return x.at(p.along(pt.X)), y.at(math.Log10(max(pt.Y, p.Least)))
		})
	}
	c.legend(p)
	return c.end()
}

// along is where a value stands on the horizontal axis.
func (p Plot) along(x float64) float64 {
	if p.LogX {
		return math.Log10(x)
	}
	return x
}

// axis maps values to pixels.
type axis struct {
	from, to  float64
	low, high float64
}

func (a axis) at(v float64) float64 { return a.low + (v-a.from)/(a.to-a.from)*(a.high-a.low) }

// step is a round distance that divides the axis into five to ten parts or so.
func (a axis) step() float64 {
	raw := (a.to - a.from) / 7
	unit := math.Pow(10, math.Floor(math.Log10(raw)))
	for _, m := range []float64{1, 2, 5} {
		if raw <= m*unit {
			return m * unit
		}
	}
	return 10 * unit
}

// canvas accumulates the SVG text of a picture.
type canvas struct{ b strings.Builder }

func newCanvas(title string, high int) *canvas {
	c := &canvas{}
	c.add(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" height="%d" `+
		`font-family="system-ui,-apple-system,'Segoe UI',Helvetica,Arial,sans-serif" font-size="13" fill="%s">`, width, high, width, high, ink)
	c.add(`<rect width="100%%" height="100%%" fill="#ffffff"/>`)
	c.add(`<text x="%d" y="26" font-size="16" font-weight="600">%s</text>`, right, html.EscapeString(title))
	return c
}

func (c *canvas) add(format string, args ...any) { fmt.Fprintf(&c.b, format+"\n", args...) }

func (c *canvas) text(x, y float64, anchor, s string) {
	c.add(`<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`, x, y, anchor, html.EscapeString(s))
}

func (c *canvas) end() []byte {
	c.add(`</svg>`)
	return []byte(c.b.String())
}

func (c *canvas) axes(p Plot, x, y axis) {
	for power := y.from; power <= y.to; power++ {
		at := y.at(power)
		c.add(`<line x1="%d" y1="%.1f" x2="%d" y2="%.1f" stroke="%s"/>`, left, at, width-right, at, faint)
		c.text(left-8, at+4, "end", number(math.Pow(10, power)))
	}
	step, label := x.step(), number
	if p.LogX {
		step, label = 1, func(power float64) string { return number(math.Pow(10, power)) }
	}
	for i := math.Ceil(x.from / step); i*step <= x.to+step/1000; i++ {
		c.text(x.at(i*step), height-bottom+18, "middle", label(i*step))
	}
	c.text((left+width-right)/2, height-12, "middle", p.X)
	c.add(`<text transform="translate(16 %d) rotate(-90)" text-anchor="middle">%s</text>`, (top+height-bottom)/2, html.EscapeString(p.Y))
}

// number formats v, rounded to hide floating-point errors.
func number(v float64) string { return strconv.FormatFloat(math.Round(v*1e6)/1e6, 'f', -1, 64) }

func (c *canvas) line(l Line, colour string, at func(Point) (x, y float64)) {
	var path strings.Builder
	for i, pt := range l.Points {
		x, y := at(pt)
		fmt.Fprintf(&path, "%c%.1f %.1f", "ML"[min(i, 1)], x, y)
		if l.Marks {
			c.add(`<circle cx="%.1f" cy="%.1f" r="4" fill="%s"/>`, x, y, colour)
		}
	}
	c.add(`<path d="%s" fill="none" stroke="%s" stroke-width="1.5" stroke-linejoin="round"/>`, path.String(), colour)
}

// legend names the lines and the shaded span, one below the other at the top right.
func (c *canvas) legend(p Plot) {
	type entry struct{ colour, name string }
	var entries []entry
	longest := 0
	add := func(colour, name string) {
		entries = append(entries, entry{colour, name})
		longest = max(longest, utf8.RuneCountInString(name))
	}
	for i, l := range p.Lines {
		add(colours[i%len(colours)], l.Name)
	}
	if p.Shaded != "" {
		add(shade, p.Shaded)
	}
	const swatch, row, letter = 12, 19, 7 // a letter's width is a guess
	wide := swatch + 22 + letter*longest
	x := width - right - wide - 6
	c.add(`<rect x="%d" y="%d" width="%d" height="%d" fill="#ffffff" fill-opacity="0.85"/>`, x, top+4, wide, row*len(entries)+6)
	for i, e := range entries {
		y := top + 10 + i*row
		c.add(`<rect x="%d" y="%d" width="%d" height="%d" fill="%s" stroke="%s"/>`, x+6, y, swatch, swatch, e.colour, faint)
		c.text(float64(x+swatch+14), float64(y+11), "start", e.name)
	}
}
