package format

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Format is one of the forms of output.
type Format string

// Formats.
const (
	FormatTable  Format = "table"
	FormatPretty Format = "pretty_table"
	FormatJSON   Format = "json"
	FormatCSV    Format = "csv"
	FormatErlang Format = "erlang"
)

// Lookup finds a format by its name.
func Lookup(name string) (Format, bool) {
	switch f := Format(name); f {
	case FormatTable, FormatPretty, FormatJSON, FormatCSV, FormatErlang:
		return f, true
	}
	return "", false
}

// Machine reports whether the format is meant for programs, so that no banner is printed before it.
func (f Format) Machine() bool { return f == FormatJSON || f == FormatCSV }

// Bold wraps a text in the terminal's codes for bold type.
func Bold(s string) string { return "\x1b[1m" + s + "\x1b[0m" }

// Rows writes a list of rows. It is used by one goroutine, and ended by Close.
type Rows struct {
	// Plain draws pretty_table without the codes of a terminal, for a pipe or a file.
	Plain bool

	w       io.Writer
	format  Format
	columns []string
	headers bool
	whole   bool
	rows    int
	kept    [][]string // for pretty_table, whose widths are known only at the end
	terms   []term     // for erlang, which writes all rows as one term
}

// NewRows begins a list. With headers, a table gets a row of column names; csv always has one. whole says that the command knows all rows
// before it writes the first. RabbitMQ's tools print an empty list differently in that case, and so does Rows.
func NewRows(w io.Writer, f Format, columns []string, headers, whole bool) *Rows {
	return &Rows{w: w, format: f, columns: columns, headers: headers, whole: whole}
}

// Row writes one row; values are in the order of the columns.
func (r *Rows) Row(values []any) error {
	first := r.rows == 0
	r.rows++
	var text string
	switch r.format {
	case FormatJSON:
		object := make(Map, len(r.columns))
		for i, c := range r.columns {
			object[i] = Pair{c, values[i]}
		}
		line, err := JSON(object)
		if err != nil {
			return err
		}
		text = "," + string(line) + "\n"
		if first {
			text = "[\n" + text[1:]
		}
	case FormatCSV:
		if first {
			text = csvLine(r.columns)
		}
		text += csvLine(texts(values, Text))
	case FormatPretty:
		r.kept = append(r.kept, escapeAll(texts(values, prettyText)))
		return nil
	case FormatErlang:
		row := make(Map, len(r.columns))
		for i, c := range r.columns {
			row[i] = Pair{c, values[i]}
		}
		r.terms = append(r.terms, termOf(row))
		return nil
	default:
		if first && r.headers {
			text = strings.Join(r.columns, "\t") + "\n"
		}
		text += strings.Join(escapeAll(texts(values, Text)), "\t") + "\n"
	}
	return write(r.w, text)
}

// Close ends the list.
func (r *Rows) Close() error {
	switch {
	case r.format == FormatErlang:
		return write(r.w, listTerm(r.terms).layout(0, 0)+"\n")
	case r.format == FormatJSON && r.rows > 0:
		return write(r.w, "]\n")
	case r.format == FormatJSON && r.whole:
		return write(r.w, "[]\n")
	case r.format == FormatJSON:
		return write(r.w, "[\n]\n")
	case r.format == FormatTable && r.rows == 0 && r.whole:
		return write(r.w, "\n")
	case r.format == FormatPretty && r.rows > 0:
		return write(r.w, r.pretty())
	}
	return nil
}

// unicodeLines translates the letters of DEC special graphics.
var unicodeLines = strings.NewReplacer("q", "─", "x", "│", "l", "┌", "w", "┬", "k", "┐", "t", "├", "n", "┼", "u", "┤", "m", "└", "v", "┴", "j", "┘")

// pretty draws the rows with a terminal's line characters (DEC special graphics), as RabbitMQ's tools do. Between the escape sequences, q
// and x are the horizontal and the vertical line, and the other letters are corners and junctions. Plain
// draws the same lines with the characters of Unicode.
func (r *Rows) pretty() string {
	widths := make([]int, len(r.columns))
	for _, row := range append([][]string{r.columns}, r.kept...) {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	draw := func(letters string) string {
		if r.Plain {
			return unicodeLines.Replace(letters)
		}
		return "\x1b(0" + letters + "\x1b(B"
	}
	rule := func(left, middle, right string) string {
		parts := make([]string, len(widths))
		for i, w := range widths {
			parts[i] = strings.Repeat("q", w+2)
		}
		return draw(left+strings.Join(parts, middle)+right) + "\n"
	}
	bar := draw("x")
	line := func(cells []string, title bool) string {
		var b strings.Builder
		for i, cell := range cells {
			padding := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if title && !r.Plain {
				cell = Bold(cell)
			}
			b.WriteString(bar + " " + cell + padding + " ")
		}
		return b.String() + bar + "\n"
	}
	var b strings.Builder
	b.WriteString(rule("l", "w", "k"))
	b.WriteString(line(r.columns, true))
	for _, row := range r.kept {
		b.WriteString(rule("t", "n", "u") + line(row, false))
	}
	b.WriteString(rule("m", "v", "j"))
	return b.String()
}

func texts(values []any, text func(any) string) []string {
	cells := make([]string, len(values))
	for i, v := range values {
		cells[i] = text(v)
	}
	return cells
}

// escapeAll escapes the control characters in the cells, in place.
func escapeAll(cells []string) []string {
	for i, cell := range cells {
		cells[i] = Escape(cell)
	}
	return cells
}

// Escape escapes the control characters in a text for people. Clients choose many of these texts, and could otherwise
// forge rows or command the operator's terminal. A tab stays, as in RabbitMQ.
func Escape(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, IsControl) {
		return text
	}
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if size == 1 { // a byte that is not UTF-8 is a control character where it would be one in Latin-1
			r = rune(text[0])
		}
		if IsControl(r) && r != '\t' {
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		} else {
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// IsControl reports whether a character acts on a terminal, or changes the order or the lines in which others are shown.
func IsControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

func csvLine(cells []string) string {
	quoted := make([]string, len(cells))
	for i, c := range cells {
		quoted[i] = `"` + strings.ReplaceAll(c, `"`, `""`) + `"`
	}
	return strings.Join(quoted, ",") + "\n"
}

func write(w io.Writer, text string) error {
	if _, err := io.WriteString(w, text); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}
