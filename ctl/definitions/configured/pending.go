package configured

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// File is the definitions that a node loads at its start.
type File struct {
	all  []admin.Definition
	cfg  *config.Config
	node string
	hash string // as JSON
}

// NewFile takes the result of Load, and the name of the node.
func NewFile(all []admin.Definition, cfg *config.Config, node string) File {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", cfg.DefinitionsNodes) // hashes take everything
	for _, d := range all {
		_, _ = fmt.Fprintf(h, "%q%q", d.Section, d.JSON)
	}
	return File{all: all, cfg: cfg, node: node, hash: fmt.Sprintf(`"%x"`, h.Sum(nil))}
}

// Pending is what a start has to do with a File.
type Pending struct {
	Definitions []admin.Definition
	// Marks record the import. They are executed in the same change.
	Marks []state.Command
	// Unchanged: the file was imported before, so Definitions has no users and permissions, or is empty.
	Unchanged bool
}

// Unchanged reports whether the cluster has imported this file last, or this node had the file at its last start. The second case
// matters where the nodes' files differ. With definitions.skip_if_unchanged = false, no file counts as unchanged.
func (f File) Unchanged(s *state.State) bool {
	return !f.cfg.DefinitionsAlways && (f.isMarked(s, admin.ImportedParameter) || f.isMarked(s, f.nodeMark()))
}

// Pending leaves out what a start must not import again. An unchanged file must not bring back a user or a password that an operator
// has removed since.
func (f File) Pending(s *state.State) Pending {
	p := Pending{Definitions: f.all, Unchanged: f.Unchanged(s)}
	switch {
	case p.Unchanged && f.cfg.DefinitionsOnce:
		p.Definitions = nil
	case p.Unchanged:
		p.Definitions = slices.DeleteFunc(slices.Clone(f.all), SetsRights)
	case !f.isMarked(s, admin.ImportedParameter):
		// Nodes that start together all import. The first one serves clients at once, whose changes the others must not undo.
		once := s.FeatureEnabled(state.FeatureRelease3) && !f.cfg.DefinitionsAlways
		p.Marks = append(p.Marks, &state.SetGlobalParameter{Name: admin.ImportedParameter, Value: f.hash, Once: once})
	}
	if s.FeatureEnabled(state.FeatureRelease8) && !f.isMarked(s, f.nodeMark()) { // an older node would export this mark
		p.Marks = append(p.Marks, &state.SetGlobalParameter{Name: f.nodeMark(), Value: f.hash})
	}
	return p
}

// SetsRights reports whether a definition is a user or a permission.
func SetsRights(d admin.Definition) bool {
	return d.Section == admin.SectionUsers || d.Section == admin.SectionPermissions || d.Section == admin.SectionTopicPermissions
}

func (f File) nodeMark() string { return admin.ImportedParameter + ":" + f.node }

// isMarked reports whether a global parameter has the file's hash.
func (f File) isMarked(s *state.State, name string) bool {
	return slices.ContainsFunc(s.Globals(), func(g *state.Global) bool { return g.Name == name && g.Value == f.hash })
}
