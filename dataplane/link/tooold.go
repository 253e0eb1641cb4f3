package link

import (
	"errors"
	"fmt"
	"slices"
)

// ErrTooOld means that the other node runs a release that cannot share a cluster with this one.
var ErrTooOld = errors.New("link: the other node's release is too old")

// refuseOldRelease refuses a node that lacks Config.RequiredFeature. A node announces the feature flags that its release supports, so a
// missing flag identifies a release that is too old. The older node logs the refusal's text, too.
func (t *Transport) refuseOldRelease(other wireHello) *RefusedError {
	required := t.cfg.RequiredFeature
	if required == "" || slices.Contains(other.Features, required) {
		return nil
	}
	return &RefusedError{Node: other.Node, code: codeTooOld, Text: fmt.Sprintf(
		"%s runs a release without the feature flag %s, which is too old for the release of %s", other.Node, required, t.cfg.Node)}
}

// IsPeerTooOld reports whether a peer has answered the last attempt to link with a release that is too old. Attempts are repeated within Config.RetryMax.
func (t *Transport) IsPeerTooOld(node string) bool {
	p := t.peer(node)
	return p != nil && p.tooOld.Load()
}
