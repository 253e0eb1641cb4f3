package admin

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"strings"
)

// ApplyDefinitions checks a whole file of definitions and, unless DryRun is set, makes it all so or nothing of it. What is refused is in the
// report, not an error. Errors: CodeBadJSON for a file that cannot be read at all, CodeUnavailable, CodeRefused.
const ApplyDefinitions Query[DefinitionsFile, ImportReport] = "apply_definitions"

// DefinitionsFile is a file of definitions, and what is to be done with it.
type DefinitionsFile struct {
	// Packed is the text of the file, compressed by PackDefinitions.
	Packed []byte `msgpack:"packed"`
	// VHost is the virtual host of entries that name none, as in a file that was exported of a single one; "" is none.
	VHost string `msgpack:"vhost"`
	// DryRun: only the report is wanted.
	DryRun bool `msgpack:"dry_run"`
	// SkipUnsupported leaves out what is refused, and takes the rest.
	SkipUnsupported bool `msgpack:"skip_unsupported"`
	// MapNodes gives nodes that policies name their names in this cluster.
	MapNodes map[string]string `msgpack:"map_nodes"`
}

// MaxDefinitions is the largest file of definitions in bytes.
const MaxDefinitions = 256 << 20

// PackDefinitions compresses the text of a file.
func PackDefinitions(text []byte) ([]byte, error) {
	if len(text) > MaxDefinitions {
		return nil, Errorf(CodeBadRequest, "the file of definitions has %d bytes, more than %d: split it", len(text), MaxDefinitions)
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := w.Write(text); err != nil {
		return nil, fmt.Errorf("compress the definitions: %w", err)
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("compress the definitions: %w", err)
	}
	return b.Bytes(), nil
}

// Text is the text of the file. Error: CodeBadRequest.
func (f *DefinitionsFile) Text() ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(f.Packed))
	if err != nil {
		return nil, Errorf(CodeBadRequest, "the definitions cannot be unpacked: %v", err)
	}
	text, err := io.ReadAll(io.LimitReader(r, MaxDefinitions+1))
	switch {
	case err != nil:
		return nil, Errorf(CodeBadRequest, "the definitions cannot be unpacked: %v", err)
	case len(text) > MaxDefinitions:
		return nil, Errorf(CodeBadRequest, "the file of definitions has more than %d bytes: split it", MaxDefinitions)
	}
	return text, nil
}

// ImportReport says what an import of definitions does, or has done: how many objects of each kind there are, and a line for each that is
// not simply created or there already.
type ImportReport struct {
	// Imported: the definitions are in force. It is false after a dry run, and if something is refused.
	Imported  bool `msgpack:"imported" json:"imported"`
	Created   int  `msgpack:"created" json:"created"`
	Unchanged int  `msgpack:"unchanged" json:"unchanged"`
	Changed   int  `msgpack:"changed" json:"changed"`
	Ignored   int  `msgpack:"ignored" json:"ignored"`
	Refused   int  `msgpack:"refused" json:"refused"`
	// Lines are at most MaxImportLines, those of what is refused first; More is how many others there are.
	Lines []ImportLine `msgpack:"lines" json:"lines"`
	More  int          `msgpack:"more" json:"more"`
}

// MaxImportLines is how many lines a report has.
const MaxImportLines = 10_000

// ImportLine is what becomes of one object of a file. Cure is what an operator can do about it; "" is nothing.
type ImportLine struct {
	Outcome string `msgpack:"outcome" json:"outcome"`
	Subject string `msgpack:"subject" json:"subject"`
	Reason  string `msgpack:"reason" json:"reason"`
	Cure    string `msgpack:"cure" json:"cure"`
}

// Outcomes of an ImportLine.
const (
	// ImportRefused: it cannot be imported, and nothing is, unless it is skipped.
	ImportRefused = "refused"
	// ImportIgnored: the import skips it.
	ImportIgnored = "ignored"
	// ImportChanged: it is imported otherwise than the file says, or changes something that exists.
	ImportChanged = "changed"
)

// String is the line as it is printed.
func (l ImportLine) String() string {
	s := fmt.Sprintf("%s: %s: %s", l.Outcome, l.Subject, l.Reason)
	if l.Cure != "" {
		s += " (" + l.Cure + ")"
	}
	return s
}

// Refusals are the lines of what is refused, the first few of them.
func (r *ImportReport) Refusals() string {
	const most = 20
	var all []string
	for _, l := range r.Lines {
		if l.Outcome == ImportRefused && len(all) < most {
			all = append(all, fmt.Sprintf("%s: %s (%s)", l.Subject, l.Reason, l.Cure))
		}
	}
	if r.Refused > len(all) {
		all = append(all, fmt.Sprintf("and %d more", r.Refused-len(all)))
	}
	return strings.Join(all, "; ")
}

// Summary is a sentence with the numbers of a report.
func (r *ImportReport) Summary() string {
	verb := "would be "
	if r.Imported {
		verb = ""
	}
	var parts []string
	for _, p := range []struct {
		n    int
		word string
	}{{r.Created, verb + "created"}, {r.Changed, "changed"}, {r.Unchanged, "there already"}, {r.Ignored, "ignored"}, {r.Refused, "refused"}} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.word))
		}
	}
	if len(parts) == 0 {
		return "the file defines nothing"
	}
	return strings.Join(parts, ", ")
}

// ImportedParameter is the global parameter with the hash of the definitions that a starting node has imported last. It is set in
// the same change as they are. With a colon and a node's name appended, it has the hash of the definitions of that node's last start.
const ImportedParameter = "warren_imported_definitions"

// ImportedRightsParameter is like ImportedParameter, but its hash covers only the users and permissions. It is set only with warren_0_8.
const ImportedRightsParameter = ImportedParameter + ":rights"

// IsImportMark says whether a global parameter is one of these two, for the cluster or for a node.
func IsImportMark(name string) bool {
	return name == ImportedParameter || strings.HasPrefix(name, ImportedParameter+":")
}

// OwnRecord says whether a global parameter is something that the cluster has noted about itself. No export has it,
// and no import sets it. A node of 0.7.0 knows only some of these names.
func OwnRecord(name string) bool {
	return IsImportMark(name) || strings.HasPrefix(name, BackupParameters)
}
