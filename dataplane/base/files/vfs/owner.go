package vfs

import (
	"io/fs"
	"os"
	"syscall"
)

// ChownRootFiles gives root's files below path to a user. It follows no link out of the directory.
func ChownRootFiles(path string, uid, gid int) error {
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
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
