package configured

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

// This file decides what a starting node imports, given what was imported before. Importing the whole file at each start would undo what
// operators have changed since, such as the deletion of a user. "Rights" are the users and permissions. A mark is a global parameter with
// the hash of an imported file, or of its rights. Each mark exists once for the cluster and once for each node.

// File is the definitions that a node loads at its start.
type File struct {
	all  []admin.Definition
	cfg  *config.Config
	node string
	// hash covers all definitions, and rightsHash the users and permissions. Both are encoded as JSON strings.
	hash, rightsHash string
}

// NewFile takes the result of Load, and the name of the node.
func NewFile(all []admin.Definition, cfg *config.Config, node string) File {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", cfg.DefinitionsNodes) // writing to a hash never fails
	for _, d := range all {
		_, _ = fmt.Fprintf(h, "%q%q", d.Section, d.JSON)
	}
	return File{all: all, cfg: cfg, node: node, hash: fmt.Sprintf(`"%x"`, h.Sum(nil)), rightsHash: hashRights(all)}
}

// hashRights returns the hash of the users and permissions, as JSON. It depends neither on white space nor on the order of keys and
// entries.
func hashRights(all []admin.Definition) string {
	var entries []string
	for _, d := range all {
		if SetsRights(d) {
			entries = append(entries, d.Section+" "+canonicalJSON(d.JSON))
		}
	}
	slices.Sort(entries)
	return fmt.Sprintf(`"%x"`, sha256.Sum256(fmt.Appendf(nil, "%q", entries)))
}

// canonicalJSON writes equal JSON values as equal texts. Any other text is returned as it is.
func canonicalJSON(text string) string {
	var value any
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	written, err := json.Marshal(value)
	if err != nil {
		return text
	}
	return string(written)
}

// Pending is the part of a File that a starting node has to import.
type Pending struct {
	Definitions []admin.Definition
	// Marks are the commands that store the file's hashes in global parameters, by which a later start recognises the import. They are
	// executed in the same change.
	Marks []state.Command
	// KeepsRights says that the file's users and permissions were imported before, so Definitions has none.
	KeepsRights bool
	// Unchanged says that the whole file was imported before. It implies KeepsRights.
	Unchanged bool
}

// Outdated reports whether another node has meanwhile imported something that p would import for the first time.
func (f File) Outdated(p Pending, s *state.State) bool {
	return (!p.Unchanged && f.unchanged(s)) || (!p.KeepsRights && f.rightsImported(s))
}

// unchanged reports whether the file was imported before, with its users and permissions.
func (f File) unchanged(s *state.State) bool {
	return f.hashWasImported(s, admin.ImportedParameter, f.hash) && f.rightsImported(s)
}

// rightsImported reports whether the file's users and permissions were imported before. A cluster that has no hash of those yet can only
// compare the whole file.
func (f File) rightsImported(s *state.State) bool {
	if globalValue(s, admin.ImportedRightsParameter) == "" {
		return f.hashWasImported(s, admin.ImportedParameter, f.hash)
	}
	return f.hashWasImported(s, admin.ImportedRightsParameter, f.rightsHash)
}

// hashWasImported reports whether a hash is that of the cluster's last import, or that of this node's last start. The second case matters where
// the nodes' files differ. With definitions.skip_if_unchanged = false, no hash is known.
func (f File) hashWasImported(s *state.State, mark, hash string) bool {
	return !f.cfg.DefinitionsAlways && (globalValue(s, mark) == hash || globalValue(s, f.nodeMarkName(mark)) == hash)
}

// Pending returns the definitions to import at this start. While the file's users and permissions are unchanged, it leaves them out, so
// that a start does not bring back a user or a password that an operator has removed since.
func (f File) Pending(s *state.State) Pending {
	p := Pending{Definitions: f.all, KeepsRights: f.rightsImported(s), Unchanged: f.unchanged(s)}
	switch {
	case p.Unchanged && f.cfg.DefinitionsOnce: // definitions.skip_if_unchanged = true
		p.Definitions = nil
	case p.KeepsRights:
		p.Definitions = slices.DeleteFunc(slices.Clone(f.all), SetsRights)
	}
	// mark adds the command that sets a mark. With once, the whole import is refused if the mark has that value by then.
	mark := func(name, hash string, once bool) {
		if globalValue(s, name) != hash {
			p.Marks = append(p.Marks, &state.SetGlobalParameter{Name: name, Value: hash, Once: once})
		}
	}
	// Nodes that start together all try to import. Only the first may succeed, because it serves clients at once, whose changes the others
	// must not undo.
	once := !f.cfg.DefinitionsAlways
	if !p.Unchanged {
		mark(admin.ImportedParameter, f.hash, once)
	}
	if !p.KeepsRights || globalValue(s, admin.ImportedRightsParameter) == "" {
		mark(admin.ImportedRightsParameter, f.rightsHash, once && !p.KeepsRights)
	}
	mark(f.nodeMarkName(admin.ImportedParameter), f.hash, false)
	mark(f.nodeMarkName(admin.ImportedRightsParameter), f.rightsHash, false)
	return p
}

// SetsRights reports whether a definition is a user or a permission.
func SetsRights(d admin.Definition) bool {
	return d.Section == admin.SectionUsers || d.Section == admin.SectionPermissions || d.Section == admin.SectionTopicPermissions
}

// AffectedUsers returns the sorted names of the users that the commands of an import create, and of the other users whose password,
// tags or permissions they set. before are the users that existed. The first import of a cluster affects nobody.
func AffectedUsers(before []*state.User, commands []state.Command) (created, overwritten []string) {
	if len(before) == 0 {
		return nil, nil
	}
	affected := map[string]bool{}
	for _, cmd := range commands {
		switch c := cmd.(type) {
		case *state.PutUser:
			affected[c.User.Name] = true
		case *state.SetPermission:
			affected[c.Permission.User] = true
		case *state.SetTopicPermission:
			affected[c.Permission.User] = true
		}
	}
	for _, u := range before {
		if affected[u.Name] {
			overwritten = append(overwritten, u.Name)
			delete(affected, u.Name)
		}
	}
	slices.Sort(overwritten)
	return slices.Sorted(maps.Keys(affected)), overwritten
}

// nodeMarkName returns the name of this node's own version of a mark.
func (f File) nodeMarkName(mark string) string { return mark + ":" + f.node }

// globalValue returns the value of a global parameter, or "" if there is none.
func globalValue(s *state.State, name string) string {
	for _, g := range s.Globals() {
		if g.Name == name {
			return g.Value
		}
	}
	return ""
}
