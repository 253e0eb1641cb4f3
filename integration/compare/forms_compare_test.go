//go:build compare

package compare

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// What a program relies on in the answer of a tool: the exit status, the syntax, and the keys with the types of their values. The words for
// people are the matter of TestCompareWithRabbitMQ.

// compareForms says in what Warren's answer differs from RabbitMQ's. Further keys of Warren's own are no difference.
func compareForms(formatter string, want, got cluster.Result) []string {
	if refusesFormatter.MatchString(want.Stderr) {
		return nil // no script passes a formatter that RabbitMQ refuses
	}
	if want.Code != got.Code {
		return []string{fmt.Sprintf("exits with %d instead of %d", got.Code, want.Code)}
	}
	theirs, ours := want.Stdout, got.Stdout
	if want.Code != 0 {
		theirs, ours = want.Stderr, got.Stderr
	}
	switch {
	case formatter == "json":
		return compareJSON(theirs, ours)
	case want.Code != 0:
		return nil
	case formatter == "erlang":
		return compareTerms(theirs, ours)
	case formatter == "csv":
		return compareCSV(theirs, ours)
	case strings.TrimSpace(theirs) != "" && strings.TrimSpace(ours) == "":
		return []string{"prints nothing"}
	}
	return nil
}

var refusesFormatter = regexp.MustCompile(`formatter is (not )?supported`)

var nodeName = regexp.MustCompile(`(rmq|rabbit)\d@localhost`)

func compareJSON(theirs, ours string) (found []string) {
	var want, got any
	if json.Unmarshal([]byte(nodeName.ReplaceAllString(theirs, "NODE")), &want) != nil {
		return nil // no program reads that
	}
	if json.Unmarshal([]byte(nodeName.ReplaceAllString(ours, "NODE")), &got) != nil {
		return []string{"prints no JSON"}
	}
	wanted, present := map[string]string{}, map[string]string{}
	collectTypes(wanted, "", want)
	collectTypes(present, "", got)
	for path, kind := range wanted {
		parent := path[:max(strings.LastIndexAny(path, ".["), 0)]
		switch {
		case path != "" && present[parent] != wanted[parent], kind == "null": // the parent's difference says it all
		case present[path] == "" && !strings.HasSuffix(path, "[]"):
			found = append(found, "lacks `"+strings.TrimPrefix(path, ".")+"`")
		case present[path] != "" && present[path] != kind:
			found = append(found, fmt.Sprintf("has %s instead of %s as `%s`", present[path], kind, cmp.Or(strings.TrimPrefix(path, "."), ".")))
		}
	}
	return found
}

// ownKeys are the objects whose keys are the parts of each runtime or the variables of each process, and no fields.
var ownKeys = []string{".memory", ".variables", ".interfaces"}

// collectTypes notes the type of a JSON value and of each of its parts, by their paths.
func collectTypes(types map[string]string, path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		types[path] = "an object"
		for key, part := range v {
			if !slices.Contains(ownKeys, path) {
				collectTypes(types, path+"."+key, part)
			}
		}
	case []any:
		types[path] = "a list"
		for _, part := range v {
			collectTypes(types, path+"[]", part)
		}
	case string:
		types[path] = "a text"
	case float64:
		types[path] = "a number"
	case bool:
		types[path] = "a truth value"
	default:
		types[path] = "null"
	}
}

var (
	erlangText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// outerKey finds the keys of a list of pairs or a map that begin a line of the outermost term, and those of a row of a list.
	outerKey = regexp.MustCompile(`(?m)^(?:\[?\[| {1,2})\{([a-z_0-9]+),`)
	anyKey   = regexp.MustCompile(`\{([a-z_0-9]+),|([a-z_0-9]+) =>`)
)

// compareTerms compares the kinds of the outermost terms, and their keys. Where RabbitMQ prints a sentence as a binary, Warren's plain
// sentence is no difference: the manual says so once.
func compareTerms(theirs, ours string) (found []string) {
	theirs, ours = strings.TrimSpace(theirs), strings.TrimSpace(ours)
	if theirs == "" || !strings.ContainsAny(theirs[:1], "[#{") || strings.HasPrefix(theirs, "[<<") {
		return nil
	}
	if !strings.HasPrefix(ours, theirs[:1]) {
		return []string{"prints text or other terms"}
	}
	keys := outerKey
	if theirs[0] == '#' {
		keys = anyKey
	}
	present := map[string]bool{}
	for _, key := range anyKey.FindAllStringSubmatch(erlangText.ReplaceAllString(ours, ""), -1) {
		present[key[1]+key[2]] = true
	}
	for _, key := range keys.FindAllStringSubmatch(erlangText.ReplaceAllString(theirs, ""), -1) {
		if name := strings.Join(key[1:], ""); !present[name] {
			found = append(found, "lacks `"+name+"`")
		}
	}
	return found
}

// compareCSV compares the columns of an answer that has a header and rows.
func compareCSV(theirs, ours string) (found []string) {
	want, err := csv.NewReader(strings.NewReader(theirs)).ReadAll()
	if err != nil || len(want) < 2 || len(want[0]) < 2 {
		return nil
	}
	got, err := csv.NewReader(strings.NewReader(ours)).ReadAll()
	if err != nil || len(got) < 2 || len(got[0]) < 2 {
		return []string{"prints no table"}
	}
	for _, column := range want[0] {
		if !slices.Contains(got[0], column) {
			found = append(found, "lacks `"+column+"`")
		}
	}
	return found
}

// commandOf is the name of the command in a command line.
func commandOf(line string) string {
	return strings.Fields(strings.Replace(line, "-n OTHER ", "", 1))[1]
}

// differences are the findings of each command, by formatter.
type differences map[string]map[string][]string

func (d differences) add(line, formatter string, found []string) {
	command := commandOf(line)
	if strings.HasPrefix(line, "rabbitmq-plugins") {
		command = "rabbitmq-plugins " + command
	}
	if d[command] == nil {
		d[command] = map[string][]string{}
	}
	d[command][formatter] = slices.Compact(slices.Sorted(slices.Values(append(d[command][formatter], found...))))
}

// table has a row for each difference, with the commands and formatters that have it.
func (d differences) table() string {
	commands := map[string][]string{} // by the rest of their row
	for _, command := range slices.Sorted(maps.Keys(d)) {
		with := map[string][]string{}
		for _, formatter := range formatters {
			if text := sentence(d[command][formatter]); text != "" {
				with[text] = append(with[text], cmp.Or(formatter, "default"))
			}
		}
		for text, names := range with {
			which := strings.Join(names, ", ")
			if names[0] == "default" && strings.HasPrefix(text, "exits") {
				which = "all"
			}
			rest := which + " | " + text
			commands[rest] = append(commands[rest], "`"+command+"`")
		}
	}
	var rows []string
	for rest, names := range commands {
		rows = append(rows, "| "+strings.Join(slices.Compact(names), ", ")+" | "+rest+" |\n")
	}
	slices.Sort(rows)
	return "| command | formatter | Warren's answer |\n| --- | --- | --- |\n" + strings.Join(rows, "")
}

// sentence joins findings, and says "lacks" only once.
func sentence(found []string) string {
	var parts, lacking []string
	for _, finding := range found {
		if key, ok := strings.CutPrefix(finding, "lacks "); ok {
			lacking = append(lacking, key)
		} else {
			parts = append(parts, finding)
		}
	}
	const most = 12
	if len(lacking) > most {
		lacking = append(lacking[:3], fmt.Sprintf("and %d more", len(lacking)-3))
	}
	if len(lacking) > 0 {
		parts = append(parts, "lacks "+strings.Join(lacking, ", "))
	}
	return strings.Join(parts, "; ")
}

// requireListed compares the table with that between the page's two marks, or writes it there.
func (d differences) requireListed(t *testing.T, page string) {
	t.Helper()
	const begin, end = "<!-- formatters -->\n", "<!-- end of formatters -->\n"
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(content), begin)
	listed, after, marked := strings.Cut(rest, end)
	table := "\n" + d.table() + "\n"
	switch {
	case !marked:
		t.Fatalf("%s lacks the marks around its table of formatters", page)
	case *golden:
		if err := os.WriteFile(page, []byte(before+begin+table+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case listed != table:
		t.Errorf("%s lists other differences than these; -golden writes them:\n%s", page, table)
	}
}
