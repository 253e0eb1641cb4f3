package rabbitmqadmin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"warren/ctl/admin/format"
)

// formats maps each value of --format to the function that renders rows. A nil function means that the API's JSON is printed instead.
var formats = map[string]func(columns []string, rows [][]string) string{
	"table": table, "long": longForm, "tsv": tabSeparated, "kvp": keyValuePairs, "bash": names, "raw_json": nil, "pretty_json": nil,
}

func formatNames() []string { return slices.Sorted(maps.Keys(formats)) }

func isFormat(name string) bool {
	_, ok := formats[name]
	return ok
}

// render formats a JSON response in the output format that the user chose.
func (o *options) render(text string, columns []string) (string, error) {
	switch o.format {
	case "raw_json":
		return text, nil
	case "pretty_json":
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		var v any
		if err := d.Decode(&v); err != nil {
			return "", fmt.Errorf("*** The answer is not JSON: %w", err)
		}
		var b bytes.Buffer
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false)
		e.SetIndent("", "  ")
		err := e.Encode(v) // sorts keys
		return strings.TrimSuffix(b.String(), "\n"), err
	}
	columns, rows, err := rowsOf(text, columns, o.depth)
	switch {
	case err != nil, len(rows) == 0 && o.quiet:
		return "", err
	case len(rows) == 0:
		return "No items", nil
	case o.format == "tsv" && o.quiet: // no header, because scripts treat each line as an item
		return tabSeparated(rows[0], rows[1:]), nil
	}
	if o.format == "table" || o.format == "long" { // the other formats are read by programs and stay unescaped
		columns = escape(columns, rows)
	}
	return formats[o.format](columns, rows), nil
}

// escape makes the rows safe for a terminal, and returns the columns' names likewise. A payload keeps its lines.
func escape(columns []string, rows [][]string) (escaped []string) {
	for i, name := range columns {
		escaped = append(escaped, format.Escape(name))
		for _, row := range rows {
			lines := []string{row[i]}
			if name == "payload" {
				lines = strings.Split(row[i], "\n")
			}
			for j, line := range lines {
				lines[j] = format.Escape(line)
			}
			row[i] = strings.Join(lines, "\n")
		}
	}
	return escaped
}

// object is a JSON object whose values are not decoded.
type object map[string]json.RawMessage

// rowsOf turns a JSON list or object into rows. If no columns are named, it shows all fields, with the identifying ones first.
func rowsOf(text string, columns []string, depth int) (shown []string, rows [][]string, err error) {
	var all []object
	if strings.HasPrefix(text, "{") {
		text = "[" + text + "]"
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return nil, nil, fmt.Errorf("*** The answer is not a list: %w", err)
	}
	// A column with a dotted name, such as message_stats.publish, raises the depth far enough to reach it.
	for _, c := range columns {
		depth = max(depth, strings.Count(c, ".")+1)
	}
	present := map[string]bool{}
	var flats []map[string]string
	for _, o := range all {
		f := map[string]string{}
		flatten(f, o, depth, "")
		for name := range f {
			present[name] = true
		}
		flats = append(flats, f)
	}
	if len(columns) == 0 {
		for _, first := range []string{"vhost", "name", "source", "destination", "routing_key"} {
			if present[first] {
				columns = append(columns, first)
				delete(present, first)
			}
		}
		columns = append(columns, slices.Sorted(maps.Keys(present))...)
	}
	for _, f := range flats {
		row := make([]string, len(columns))
		for i, c := range columns {
			row[i] = f[c]
		}
		rows = append(rows, row)
	}
	return columns, rows, nil
}

// flatten stores the values of o as text, with nested values under dotted names, down to the given depth. A depth of 1 leaves nested
// objects out, and a depth of 0 has the effect of 2. The objects under the keys value, definition and arguments are not split, but shown as
// JSON.
func flatten(to map[string]string, o object, depth int, prefix string) {
	for key, raw := range o {
		var inner object
		var list []json.RawMessage
		isWhole := key == "value" || key == "definition" || key == "arguments"
		switch {
		case json.Unmarshal(raw, &inner) == nil && inner != nil && !isWhole:
			if depth > 1 || depth == 0 && prefix == "" {
				flatten(to, inner, depth-1, prefix+key+".")
			}
		case inner != nil:
			to[prefix+key] = ""
			if len(inner) > 0 {
				to[prefix+key] = spacedJSON(raw)
			}
		case json.Unmarshal(raw, &list) == nil && list != nil:
			parts := make([]string, len(list))
			for i, one := range list {
				parts[i] = spacedJSON(one)
				if strings.HasPrefix(parts[i], `"`) {
					parts[i] = pythonText(one)
				}
			}
			to[prefix+key] = strings.Join(parts, " ")
		default:
			to[prefix+key] = pythonText(raw)
		}
	}
}

// pythonText formats a value as RabbitMQ's tool, which is written in Python, prints it.
func pythonText(raw json.RawMessage) string {
	var text string
	switch {
	case string(raw) == "null":
		return ""
	case string(raw) == "true":
		return "True"
	case string(raw) == "false":
		return "False"
	case json.Unmarshal(raw, &text) == nil:
		return text
	}
	return spacedJSON(raw)
}

// spacedJSON puts a space after each comma and colon that is not in a string.
func spacedJSON(raw json.RawMessage) string {
	var b strings.Builder
	inside, escaped := false, false
	for _, c := range string(raw) {
		b.WriteRune(c)
		switch {
		case escaped:
			escaped = false
		case inside && c == '\\':
			escaped = true
		case c == '"':
			inside = !inside
		case !inside && (c == ',' || c == ':'):
			b.WriteByte(' ')
		}
	}
	return b.String()
}

// table renders the format "table": a grid with ASCII borders and centred headings.
func table(columns []string, rows [][]string) string {
	widths := make([]int, len(columns))
	for _, row := range append([][]string{columns}, rows...) {
		for i, cell := range row {
			for line := range strings.SplitSeq(cell, "\n") {
				widths[i] = max(widths[i], utf8.RuneCountInString(line))
			}
		}
	}
	edge, head := "+", make([]string, len(columns))
	for i, w := range widths {
		edge += strings.Repeat("-", w+2) + "+"
		head[i] = strings.Repeat(" ", (w-utf8.RuneCountInString(columns[i]))/2) + columns[i]
	}
	lines := []string{edge, line(head, widths), edge}
	for _, row := range rows {
		lines = append(lines, line(row, widths))
	}
	return strings.Join(append(lines, edge), "\n")
}

func line(cells []string, widths []int) string {
	padded := make([]string, len(cells))
	for i, c := range cells {
		padded[i] = c + strings.Repeat(" ", max(0, widths[i]-utf8.RuneCountInString(c)))
	}
	return "| " + strings.Join(padded, " | ") + " |"
}

// longForm renders the format "long": a block for each row, with one line for each column.
func longForm(columns []string, rows [][]string) string {
	width := 0
	for _, c := range columns {
		width = max(width, utf8.RuneCountInString(c))
	}
	edge := "\n" + strings.Repeat("-", 80) + "\n"
	var b strings.Builder
	for _, row := range rows {
		b.WriteString(edge + "\n")
		for i, cell := range row {
			fmt.Fprintf(&b, "%*s: %s\n", width, columns[i], cell)
		}
	}
	return b.String() + edge
}

func tabSeparated(columns []string, rows [][]string) string {
	lines := []string{strings.Join(columns, "\t")}
	for _, row := range rows {
		lines = append(lines, strings.Join(row, "\t"))
	}
	return strings.Join(lines, "\n")
}

func keyValuePairs(columns []string, rows [][]string) string {
	lines := make([]string, len(rows))
	for i, row := range rows {
		all := make([]string, len(row))
		for j, cell := range row {
			all[j] = columns[j] + `="` + cell + `"`
		}
		lines[i] = strings.Join(all, " ")
	}
	return strings.Join(lines, "\n")
}

// names renders the format "bash": only the column "name", separated by spaces.
func names(columns []string, rows [][]string) string {
	var all []string
	if i := slices.Index(columns, "name"); i >= 0 {
		for _, row := range rows {
			all = append(all, row[i])
		}
	}
	return strings.Join(all, " ")
}
