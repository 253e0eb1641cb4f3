// Package outfile writes the files that a tool makes for somebody else, usually for the node. An existing file keeps its owner and its
// mode, and also its content if the write fails. A new file goes to the user who must read it.
package outfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
)

// New describes a file that does not exist yet.
type New struct {
	// Mode holds regardless of the umask.
	Mode fs.FileMode
	// OwnerFrom lists files whose owner may need the new file. If root writes, the first owner who is not root gets the file. Entries that
	// do not exist are skipped.
	OwnerFrom []string
}

// Write makes content the content of a file. It follows symbolic links (but see resolveForRoot), and also writes to devices and pipes.
func Write(path string, content []byte, ifNew New) error {
	err := write(path, content, ifNew)
	if err == nil {
		return nil
	}
	if failure, ok := errors.AsType[*fs.PathError](err); ok { // it would repeat the path, or name a temporary file
		err = failure.Err
	}
	return fmt.Errorf("write %s: %w", path, err)
}

func write(path string, content []byte, ifNew New) (err error) {
	file, isNew, err := open(path, ifNew.Mode)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	about, err := file.Stat()
	switch {
	case err != nil:
		return err
	case !about.Mode().IsRegular():
		_, err := file.Write(content)
		return err
	case isNew:
		return fill(file, content, ifNew)
	}
	// On a full disk, a copy-on-write file system could fail in the middle of overwriting.
	if err := replace(file, about, content); err == nil || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return overwrite(file, about.Size(), content)
}

// open opens or creates a file for writing, which lets the kernel decide whether this user may write it. With O_CREATE, the kernel also
// refuses a file or link that a stranger has put into a shared directory such as /tmp.
func open(path string, mode fs.FileMode) (_ *os.File, isNew bool, err error) {
	_, err = os.Stat(path)
	isNew = errors.Is(err, fs.ErrNotExist)
	flags := os.O_WRONLY | os.O_CREATE
	if os.Geteuid() == 0 {
		target, err := resolveForRoot(path)
		if err != nil {
			return nil, false, err
		}
		if isNew {
			flags |= os.O_EXCL // root gives a new file away, so it must not be one that a link has brought there meanwhile
			if _, err := os.Readlink(path); err == nil {
				path = target // O_EXCL follows no link
			}
		}
	}
	file, err := os.OpenFile(path, flags, mode)
	return file, isNew, err
}

// fill writes a file that has just been created, and removes it again if that fails.
func fill(file *os.File, content []byte, as New) error {
	// A share without modes or owners may refuse these calls. It then decides itself who can read the file.
	_ = file.Chmod(as.Mode)
	if owner := firstOwner(as.OwnerFrom); owner != nil && os.Geteuid() == 0 {
		_ = file.Chown(int(owner.Uid), int(owner.Gid))
	}
	err := overwrite(file, 0, content)
	if err != nil {
		if target, unresolved := filepath.EvalSymlinks(file.Name()); unresolved == nil {
			return errors.Join(err, os.Remove(target))
		}
	}
	return err
}

// firstOwner returns the status of the first file that does not belong to root, or nil.
func firstOwner(files []string) *syscall.Stat_t {
	for _, name := range files {
		if about, err := os.Stat(name); err == nil && status(about).Uid != 0 {
			return status(about)
		}
	}
	return nil
}

func status(about fs.FileInfo) *syscall.Stat_t { return about.Sys().(*syscall.Stat_t) }

// errIrreplaceable means that a new file would lack something of the old one.
var errIrreplaceable = errors.New("the file has other names, or attributes such as an access control list")

// replace atomically puts a new file with the same owner and mode in the place of file. It fails, and changes nothing, if the directory is
// closed to this user, the file belongs to another user, or the file is a mount point.
func replace(file *os.File, about fs.FileInfo, content []byte) error {
	target, err := filepath.EvalSymlinks(file.Name())
	if err != nil {
		return err
	}
	atTarget, err := os.Lstat(target)
	if err != nil {
		return err
	}
	attributeBytes, _ := unix.Flistxattr(int(file.Fd()), nil) // an error means that the file system has no attributes
	if !os.SameFile(about, atTarget) || status(about).Nlink > 1 || attributeBytes > 0 || isStandardOutput(about) {
		return errIrreplaceable
	}
	next, err := renameio.NewPendingFile(target, renameio.WithTempDir(filepath.Dir(target)))
	if err != nil {
		return err
	}
	defer next.Cleanup()
	if err := errors.Join(next.Chown(int(status(about).Uid), int(status(about).Gid)), next.Chmod(about.Mode())); err != nil {
		return err
	}
	if _, err := next.Write(content); err != nil {
		return err
	}
	return next.CloseAtomicallyReplace()
}

// isStandardOutput reports whether the process's output is redirected to the file, as it is if the user names /dev/stdout.
func isStandardOutput(about fs.FileInfo) bool {
	output, err := os.Stdout.Stat()
	return err == nil && os.SameFile(about, output)
}

// overwrite writes into a file of the given size. The part beyond the old end comes first, so that a full disk leaves the old content whole.
func overwrite(file *os.File, size int64, content []byte) error {
	head := min(size, int64(len(content)))
	if err := writeDurably(file, content[head:], head); err != nil {
		return errors.Join(err, file.Truncate(size))
	}
	if err := writeDurably(file, content[:head], 0); err != nil {
		return err
	}
	return errors.Join(file.Truncate(int64(len(content))), file.Sync())
}

func writeDurably(file *os.File, part []byte, offset int64) error {
	if _, err := file.WriteAt(part, offset); err != nil {
		return err
	}
	return file.Sync() // a network file system reports a full disk only now
}
