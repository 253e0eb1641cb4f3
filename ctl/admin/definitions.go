package admin

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"strings"

	"warren/dataplane/base/info"
)

// ApplyDefinitions checks a whole file of definitions and, unless DryRun is set, imports all of it or nothing. Refused entries are listed
// in the report, and are not an error. Errors: CodeBadJSON for a file that cannot be read at all, CodeUnavailable, CodeRefused.
const ApplyDefinitions Query[DefinitionsFile, ImportReport] = "apply_definitions"

// DefinitionsFile is a file of definitions, and what is to be done with it.
type DefinitionsFile struct {
	// Packed is the text of the file, compressed by PackDefinitions.
	Packed []byte `msgpack:"packed"`
	// VHost is the virtual host for entries that name none, as in a file that was exported from a single virtual host. It may be empty.
	VHost string `msgpack:"vhost"`
	// DryRun asks only for the report, and changes nothing.
	DryRun bool `msgpack:"dry_run"`
	// WithChanges adds ImportReport.Changes to a dry run, which doubles its cost.
	WithChanges bool `msgpack:"with_changes,omitempty"`
	// SkipUnsupported leaves out what is refused, and takes the rest.
	SkipUnsupported bool `msgpack:"skip_unsupported"`
	// MapNodes maps the node names in policies to the names in this cluster.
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

// ImportReport says what an import of definitions does, or has done. It counts the objects by outcome, and has a line for each object that
// is neither simply created nor unchanged.
type ImportReport struct {
	// Imported is true if the definitions are in force. It is false after a dry run, and if a refusal has stopped the import.
	Imported  bool `msgpack:"imported" json:"imported"`
	Created   int  `msgpack:"created" json:"created"`
	Unchanged int  `msgpack:"unchanged" json:"unchanged"`
	Changed   int  `msgpack:"changed" json:"changed"`
	Ignored   int  `msgpack:"ignored" json:"ignored"`
	Refused   int  `msgpack:"refused" json:"refused"`
	// Lines has at most MaxImportLines lines, the refusals first. OmittedLines counts the lines that were left out.
	Lines        []ImportLine `msgpack:"lines" json:"lines"`
	OmittedLines int          `msgpack:"more" json:"more"`
	// Effects are those on the objects that exist. Nodes before 0.9 do not work them out.
	Effects []info.Effect `msgpack:"effects" json:"effects,omitempty"`
	// Changes and OmittedChanges are as in an ApplyReport. See DefinitionsFile.WithChanges, which nodes before 0.9 ignore.
	Changes        []ApplyChange `msgpack:"changes,omitempty" json:"changes,omitempty"`
	OmittedChanges int           `msgpack:"omitted_changes,omitempty" json:"omitted_changes,omitempty"`
}

// MaxImportLines is the most lines that a report has.
const MaxImportLines = 10_000

// ImportLine reports the outcome for one object of a file. Remedy is advice for the operator, and may be empty.
type ImportLine struct {
	Outcome string `msgpack:"outcome" json:"outcome"`
	Subject string `msgpack:"subject" json:"subject"`
	Reason  string `msgpack:"reason" json:"reason"`
	Remedy  string `msgpack:"cure" json:"cure"`
}

// Outcomes of an ImportLine.
const (
	// ImportRefused means that the object cannot be imported. Nothing is imported then, unless refused objects are skipped.
	ImportRefused = "refused"
	// ImportIgnored means that the import skips the object.
	ImportIgnored = "ignored"
	// ImportChanged means that the object is imported differently than the file says, or changes something that exists.
	ImportChanged = "changed"
)

// String is the line as it is printed.
func (l ImportLine) String() string {
	s := fmt.Sprintf("%s: %s: %s", l.Outcome, l.Subject, l.Reason)
	if l.Remedy != "" {
		s += " (" + l.Remedy + ")"
	}
	return s
}

// Refusals returns the first few refused lines as one text.
func (r *ImportReport) Refusals() string {
	const most = 20
	var all []string
	for _, l := range r.Lines {
		if l.Outcome == ImportRefused && len(all) < most {
			all = append(all, fmt.Sprintf("%s: %s (%s)", l.Subject, l.Reason, l.Remedy))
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

// ImportedRightsParameter is like ImportedParameter, but its hash covers only the users and permissions.
const ImportedRightsParameter = ImportedParameter + ":rights"

// IsImportMark reports whether a global parameter is ImportedParameter or ImportedRightsParameter, for the cluster or for a node.
func IsImportMark(name string) bool {
	return name == ImportedParameter || strings.HasPrefix(name, ImportedParameter+":")
}

// IsInternalParameter reports whether a global parameter is one of the cluster's internal records. Exports leave those out, and imports do not set
// them.
func IsInternalParameter(name string) bool {
	return IsImportMark(name) || strings.HasPrefix(name, BackupParameters)
}
