package queueproxy

import "warren/dataplane/origin"

// settledCallback is a callback that waits until the proxy's first count acknowledgements and rejections are stable, that is, on the disks of the
// queue's copies.
type settledCallback struct {
	count uint64
	then  func()
}

// WhenSettled calls the function then as soon as the messages that were acknowledged or rejected so far can never be delivered again,
// whichever node fails. The function is called under the proxy's lock, so it must not wait or call the proxy.
func (p *Proxy) WhenSettled(then func()) {
	p.do(func(core *origin.Attachment) {
		count, _ := core.Settled()
		p.settledCallback = append(p.settledCallback, settledCallback{count, then})
	})
}

// reportSettled calls the functions of WhenSettled whose settlements have become stable. It is called with mu held.
func (p *Proxy) reportSettled() {
	_, forGood := p.core.Settled()
	for len(p.settledCallback) > 0 && p.settledCallback[0].count <= forGood {
		p.settledCallback[0].then()
		p.settledCallback[0], p.settledCallback = settledCallback{}, p.settledCallback[1:]
	}
}
