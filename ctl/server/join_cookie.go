package server

import (
	"bytes"
	"path/filepath"

	"warren/ctl/admin/locate"
	"warren/dataplane/broker/host/machine"
)

// takeNeighboursCookie gives this node the cookie of the node that it is about to join, if that node is its neighbour: the same user runs
// both, their data directories lie side by side, and each has its cookie in its own. RabbitMQ's nodes of one user share a cookie, so
// fixtures and recipes for a cluster on one machine copy none. The user could read both files anyway. restore brings the former cookie back.
func (p *stoppedNodeAdmin) takeNeighboursCookie(node string) (restore func() error, err error) {
	restore = func() error { return nil }
	cookieIsGiven := p.cfg.CookieFromVariable || p.cfg.CookieFile != filepath.Join(p.cfg.DataDir, locate.CookieName)
	if !machine.IsReal(p.cfg.Machine) || cookieIsGiven {
		return restore, nil
	}
	dir := filepath.Join(filepath.Dir(p.cfg.DataDir), node)
	neighbour, found := locate.StoredEntry(dir, node)
	if !found || !neighbour.Process.Alive() || neighbour.CookieFile != filepath.Join(dir, locate.CookieName) {
		return restore, nil
	}
	// A member needs its own cookie to leave its cluster. The join itself reports a list of members that cannot be read.
	if members, err := p.s.Members(); err != nil || len(members) > 1 {
		return restore, nil
	}
	theirs, err := locate.ReadCookie(neighbour.CookieFile)
	if err != nil {
		return restore, err
	}
	own, err := locate.ReadCookie(p.cfg.CookieFile)
	if err != nil || bytes.Equal(own, theirs) {
		return restore, err
	}
	p.cfg.Log.Info("the node takes the cookie of the node that it joins", "node", p.cfg.Node, "file", neighbour.CookieFile)
	_, err = locate.SetCookie(p.cfg.CookieFile, theirs)
	return func() error {
		_, err := locate.SetCookie(p.cfg.CookieFile, own)
		return err
	}, err
}
