package reconcile

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// This file stores the lists of applied objects. A list belongs to one virtual host and one owner, and holds the hashes of the objects that
// the owner's file has had. Its parts are global parameters, each with the name
//
//	warren_imported_definitions:applied-1:HASH OF THE VHOST:VERSION:OWNER
//
// and with a JSON string as its value: up to hashesPerPart hashes of eight bytes, big-endian, in base64. Nodes since 0.8.0 hide such
// parameters from listings and exports, and backups contain them.
//
// A list is written by clearing its parts and setting parts with new names, in one import. The metadata refuse to clear a parameter that
// is gone, so of two runs that start from the same list only one can write, and the other plans again. A run also sees from the names
// whether another run has written since. Two first runs may both write, and the list is then the union of their parts.

const (
	listPrefix = admin.ImportedParameter + ":applied-1:"
	// hashesPerPart keeps a part well below the size limit of a parameter's value.
	hashesPerPart = 64 << 10
	hashSize      = 8
)

// hashSet is a set of the hashes of objects.
type hashSet map[uint64]bool

// part is one global parameter of a list.
type part struct {
	*state.Global
	owner string
}

// storedLists holds the parts of all lists by vhostKey.
type storedLists map[string][]part

// vhostKey stands for a virtual host in the name of a part, since the name of a virtual host may be as long as that of a parameter.
func vhostKey(vhost string) string { return strconv.FormatUint(hashOf(vhost), 16) }

func listsOf(s *state.State) storedLists {
	lists := storedLists{}
	for _, g := range s.Globals() {
		rest, isPart := strings.CutPrefix(g.Name, listPrefix)
		if fields := strings.SplitN(rest, ":", 3); isPart && len(fields) == 3 {
			lists[fields[0]] = append(lists[fields[0]], part{g, fields[2]})
		}
	}
	return lists
}

// parts returns the parts of an owner's list for a virtual host, and the parts of all other owners' lists. Each result is sorted by name.
func (l storedLists) parts(vhost, owner string) (own, others []part) {
	for _, p := range l[vhostKey(vhost)] {
		if p.owner == owner {
			own = append(own, p)
		} else {
			others = append(others, p)
		}
	}
	return own, others
}

// hashesIn returns the hashes in some parts. It leaves out a part that cannot be read, and returns that part's name in damaged.
func hashesIn(parts []part) (set hashSet, damaged []string) {
	set = hashSet{}
	for _, p := range parts {
		var data []byte
		if json.Unmarshal([]byte(p.Value), &data) != nil || len(data)%hashSize != 0 {
			damaged = append(damaged, p.Name)
			continue
		}
		for hash := range slices.Chunk(data, hashSize) {
			set[binary.BigEndian.Uint64(hash)] = true
		}
	}
	return set, damaged
}

// replaceList returns the commands that replace the old parts of a list, and the new parts. index is that of the metadata from which the
// list was worked out, and makes the new names differ from all earlier ones.
func replaceList(old []part, vhost, owner string, index uint64, set hashSet) (commands []state.Command, parts []part) {
	commands = clearParts(old)
	for hashes := range slices.Chunk(slices.Sorted(maps.Keys(set)), hashesPerPart) {
		data := make([]byte, 0, hashSize*len(hashes))
		for _, hash := range hashes {
			data = binary.BigEndian.AppendUint64(data, hash)
		}
		value := jsonText(data)
		name := fmt.Sprintf("%s%s:%x:%s", listPrefix, vhostKey(vhost), hashOf(strconv.FormatUint(index, 10), value), owner)
		commands = append(commands, &state.SetGlobalParameter{Name: name, Value: value})
		parts = append(parts, part{&state.Global{Name: name, Value: value}, owner})
	}
	slices.SortFunc(parts, func(a, b part) int { return strings.Compare(a.Name, b.Name) })
	return commands, parts
}

func clearParts(parts []part) (commands []state.Command) {
	for _, p := range parts {
		commands = append(commands, &state.ClearGlobalParameter{Name: p.Name})
	}
	return commands
}

// clearOrphans returns the commands that clear the lists of the virtual hosts that neither exist nor can be undeleted.
func (l storedLists) clearOrphans(s *state.State) (commands []state.Command) {
	orphans := maps.Clone(l)
	for _, v := range s.Vhosts() {
		delete(orphans, vhostKey(v.Name))
	}
	for _, t := range s.Tombstones() {
		delete(orphans, vhostKey(t.Vhost))
	}
	for _, key := range slices.Sorted(maps.Keys(orphans)) {
		commands = append(commands, clearParts(orphans[key])...)
	}
	return commands
}

func sameParts(a, b []part) bool {
	return slices.EqualFunc(a, b, func(a, b part) bool { return a.Name == b.Name })
}
