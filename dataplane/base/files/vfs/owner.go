package vfs

import (
	"io/fs"
	"os"
	"syscall"
)

// ChownRootFiles gives root's files in a directory to a user. It follows no link out of the directory, and leaves out the directories that
// IsForeign recognises. Callers find the user through root itself, because that user may put a link in the place of the directory's path.
func ChownRootFiles(root *os.Root, uid, gid int) error {
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name != "." && entry.IsDir() && IsForeign(entry.Name()) {
			return fs.SkipDir
		}
		info, err := root.Lstat(name)
		if err != nil {
			return err
		}
		// A file with several hard links is skipped, because another of its names may lie outside the directory.
		if stat := info.Sys().(*syscall.Stat_t); stat.Uid != 0 || (!info.IsDir() && stat.Nlink > 1) {
			return nil
		}
		return root.Lchown(name, uid, gid)
	})
}
