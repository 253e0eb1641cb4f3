package chart

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
)

// wellFormed fails unless svg is XML; it returns the text in it.
func wellFormed(t *testing.T, svg []byte) string {
	t.Helper()
	var text strings.Builder
	for d := xml.NewDecoder(strings.NewReader(string(svg))); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return text.String()
		} else if err != nil {
			t.Fatalf("%v in\n%s", err, svg)
		}
		if c, ok := token.(xml.CharData); ok {
			text.Write(c)
		}
	}
}

func TestBars(t *testing.T) {
	svg := Bars("a < b", []Bar{{"half", 5, "5 µs"}, {"whole", 10, "10 µs"}, {"nothing", 0, "0"}})
	for _, want := range []string{"a < b", "half", "10 µs"} {
		if !strings.Contains(wellFormed(t, svg), want) {
			t.Errorf("no %q in\n%s", want, svg)
		}
	}
	for _, want := range []string{`width="375.0"`, `width="750.0"`, `width="0.0"`} {
		if !strings.Contains(string(svg), want) {
			t.Errorf("no bar of %s in\n%s", want, svg)
		}
	}
	wellFormed(t, Bars("empty", nil))
}

func TestPlot(t *testing.T) {
	svg := Plot{
		Title: "wait", X: "seconds", Y: "ms", Start: 20, Least: 0.1, Shaded: "synchronising", From: 21, To: 22,
		Lines: []Line{{Name: "confirm", Points: []Point{{20, 0}, {24, 1000}}, Marks: true}},
	}.SVG()
	for _, want := range []string{"0.1", "1000", "seconds", "synchronising", "confirm"} {
		if !strings.Contains(wellFormed(t, svg), want) {
			t.Errorf("no %q in\n%s", want, svg)
		}
	}
	// What is below the axis is drawn on it, the largest value at the top.
	if want := `d="M70.0 370.0L880.0 50.0"`; !strings.Contains(string(svg), want) {
		t.Errorf("no line %s in\n%s", want, svg)
	}
	wellFormed(t, Plot{Least: 1}.SVG())
	svg = Plot{LogX: true, Start: 10, Least: 1, Lines: []Line{{Points: []Point{{10, 1}, {100, 1}, {1000, 1}}}}}.SVG()
	if want := `d="M70.0 370.0L455.7 370.0L841.4 370.0"`; !strings.Contains(string(svg), want) {
		t.Errorf("powers of ten are not equally far apart in\n%s", svg)
	}
}
