package queueproxy

import "warren/dataplane/origin"

// settling is a function that waits until the first count settlements of the proxy are stable.
type settling struct {
	count uint64
	then  func()
}

// WhenSettled calls the function then once the deliveries that were acknowledged or rejected so far can never come
// again, whichever node fails. The function is called under the proxy's lock, as a Receiver is.
func (p *Proxy) WhenSettled(then func()) {
	p.do(func(core *origin.Attachment) {
		count, _ := core.Settled()
		p.settling = append(p.settling, settling{count, then})
	})
}

// reportSettled calls the functions of WhenSettled whose settlements have become stable. It is called with mu held.
func (p *Proxy) reportSettled() {
	_, forGood := p.core.Settled()
	for len(p.settling) > 0 && p.settling[0].count <= forGood {
		p.settling[0].then()
		p.settling[0], p.settling = settling{}, p.settling[1:]
	}
}
