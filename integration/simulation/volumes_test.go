package simulation

import "errors"

// unmount takes a directory from a node that has ended.
func (n *Node) unmount(dir string) (mount func()) {
	mount = n.remember(dir)
	must(n.c.t, errors.Join(n.disk.mem.RemoveAll(dir), n.disk.mem.SyncDir("/")))
	return mount
}
