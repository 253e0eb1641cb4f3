package clienttls

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"
)

// StoredList is a revocation list in a directory, or, with an error, a file or directory that cannot be used.
type StoredList struct {
	File, Issuer string
	From, Until  time.Time // Until is zero for a list without an end
	Err          error
}

// StoredLists returns the files and directories that cannot be read, followed by each authority's revocation list that is valid longest.
func StoredLists(directories []string) (all []StoredList) {
	newest := map[string]StoredList{}
	for _, path := range directories {
		entries, err := inService.readDir(path)
		if err != nil {
			all = append(all, StoredList{File: path, Err: err})
		}
		for _, e := range entries {
			file := filepath.Join(path, e.Name())
			lists, err := readLists(file)
			if err != nil {
				all = append(all, StoredList{File: file, Err: err})
			}
			for _, l := range lists {
				was, known := newest[l.issuer]
				if !known || l.NextUpdate.IsZero() || !was.Until.IsZero() && l.NextUpdate.After(was.Until) {
					newest[l.issuer] = StoredList{File: file, Issuer: l.issuer, From: l.ThisUpdate, Until: l.NextUpdate}
				}
			}
		}
	}
	for _, issuer := range slices.Sorted(maps.Keys(newest)) {
		all = append(all, newest[issuer])
	}
	if len(all) == 0 && len(directories) > 0 {
		all = append(all, StoredList{File: directories[0], Err: errors.New("it holds no revocation list")})
	}
	return all
}

// readLists reads the revocation lists in a file. Like a listener, it skips anything that is not a regular file.
func readLists(file string) ([]*revocationList, error) {
	if info, err := inService.stat(file); err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	content, err := inService.readFile(file)
	if err != nil {
		return nil, err
	}
	return parseLists(content)
}
