package outfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// maxLinks is how many symbolic links Linux follows in one path.
const maxLinks = 40

// resolveForRoot returns a path without its symbolic links. The file need not exist. It refuses the link of another user than root, unless
// that user owns the resulting file or its directory. Otherwise the node's user, for example, could make root write into /etc.
func resolveForRoot(path string) (string, error) {
	target, links, err := resolve(path)
	if err != nil {
		return "", err
	}
	for _, l := range links {
		if l.owner != 0 && !belongsTo(target, l.owner) && !belongsTo(filepath.Dir(target), l.owner) {
			return "", fmt.Errorf("%s is a link of user %d, and leads to a place that this user does not own; if you mean %s, name that file",
				l.path, l.owner, target)
		}
	}
	return target, nil
}

func belongsTo(path string, user uint32) bool {
	about, err := os.Lstat(path)
	return err == nil && status(about).Uid == user
}

// link is a symbolic link on the way to a file.
type link struct {
	path  string
	owner uint32
}

// resolve is like filepath.EvalSymlinks, but also returns the links that it has followed, and accepts names that do not exist.
func resolve(path string) (target string, links []link, err error) {
	if filepath.IsAbs(path) {
		target = "/"
	}
	for rest := strings.Split(path, "/"); len(rest) > 0; {
		next := filepath.Join(target, rest[0])
		rest = rest[1:]
		about, err := os.Lstat(next)
		if err != nil || about.Mode().Type() != os.ModeSymlink { // opening the file reports the error
			target = next
			continue
		}
		if len(links) == maxLinks {
			return "", nil, syscall.ELOOP
		}
		links = append(links, link{next, status(about).Uid})
		to, err := os.Readlink(next)
		if err != nil {
			return "", nil, err
		}
		if filepath.IsAbs(to) {
			target = "/"
		}
		rest = append(strings.Split(to, "/"), rest...)
	}
	return target, links, nil
}
