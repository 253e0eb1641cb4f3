package admin

import "warren/dataplane/base/info"

// ApplyTopology makes the cluster match a file of definitions, for "warren apply". A refusal of the file or of its losses is in the report,
// and is not an error. Errors: CodeBadRequest for a file that cannot be read, and CodeUnavailable for a run that has stopped midway.
const ApplyTopology Query[ApplyRequest, ApplyReport] = "apply_topology"

// DefaultOwner is the owner of the objects that are applied without the name of an owner.
const DefaultOwner = "default"

// ApplyRequest is a file of definitions with the options of "warren apply".
type ApplyRequest struct {
	// File holds the text and says whether this is a dry run. Its SkipUnsupported has no effect.
	File DefinitionsFile `msgpack:"file"`
	// Owner names the file. Each owner has its own list of applied objects, so that several files can share a virtual host.
	Owner string `msgpack:"owner"`
	// Prune removes the objects that the owner has applied before, and that the file lacks.
	Prune  bool          `msgpack:"prune"`
	Accept info.Accepted `msgpack:"accept"`
}

// The outcomes of an ApplyReport.
const (
	ApplyUnchanged = "unchanged" // the cluster matches the file already
	ApplyDrift     = "drift"     // a dry run has found differences
	ApplyApplied   = "applied"   // the differences have been removed
	ApplyRefused   = "refused"   // the file is refused, or would be; nothing was changed
)

// ApplyReport says how a cluster differs from a file of definitions, and what has been done about it. It contains no secrets.
type ApplyReport struct {
	Outcome   string `msgpack:"outcome" json:"outcome"`
	Added     int    `msgpack:"added" json:"added"`
	Changed   int    `msgpack:"changed" json:"changed"`
	Removed   int    `msgpack:"removed" json:"removed"`
	Unchanged int    `msgpack:"unchanged" json:"unchanged"`
	// Prunable counts the objects that have left the file, and stay because pruning was not requested.
	Prunable int `msgpack:"prunable" json:"prunable"`
	// Unmanaged counts the other objects in the file's virtual hosts that the file lacks. Clients, operators or other owners have made them.
	Unmanaged int `msgpack:"unmanaged" json:"unmanaged"`
	// Changes has at most MaxImportLines entries, ordered by virtual host. OmittedChanges counts the rest, which are additions if possible.
	Changes        []ApplyChange `msgpack:"changes" json:"changes"`
	OmittedChanges int           `msgpack:"omitted_changes" json:"omitted_changes"`
	// Lines has the refusals, followed by the notes about entries that have no effect or an unexpected one. It has at most MaxImportLines.
	Lines        []ImportLine  `msgpack:"lines" json:"lines"`
	OmittedLines int           `msgpack:"omitted_lines" json:"omitted_lines"`
	Effects      []info.Effect `msgpack:"effects" json:"effects"`
	// Accept is the consent that the losses among the effects still need, in the form KIND[:NAME],…. It is empty if they need none.
	Accept string `msgpack:"accept" json:"accept"`
}

// Differs reports whether the cluster differs from the file, or did before the run.
func (r *ApplyReport) Differs() bool { return r.Added+r.Changed+r.Removed > 0 }

// The actions of an ApplyChange.
const (
	ActionAdd    = "add"
	ActionChange = "change"
	ActionRemove = "remove"
)

// ApplyChange is the addition, change or removal of one object.
type ApplyChange struct {
	Action string `msgpack:"action" json:"action"`
	// VHost is empty for users and global parameters.
	VHost string `msgpack:"vhost" json:"vhost"`
	// Kind is the type of the object, such as "queue", "operator policy" or "shovel".
	Kind string `msgpack:"kind" json:"kind"`
	// Name is the object's name. For a binding it has the form "orders -> billing 'order.paid'".
	Name   string        `msgpack:"name" json:"name"`
	Fields []FieldChange `msgpack:"fields" json:"fields"`
}

// FieldChange is a property, an argument or a key of an object, with its values as JSON text. A value is empty where the field is absent.
type FieldChange struct {
	Name   string `msgpack:"name" json:"name"`
	Before string `msgpack:"before" json:"before"`
	After  string `msgpack:"after" json:"after"`
}
