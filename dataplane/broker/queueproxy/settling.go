package queueproxy

import "warren/dataplane/origin"

// settling waits until so many deliveries are settled for good.
type settling struct {
	count uint64
	then  func()
}

// WhenSettled calls then once the deliveries that were acknowledged or rejected so far can never come again, whoever dies. It is
// called under the proxy's lock, as a Receiver is.
func (p *Proxy) WhenSettled(then func()) {
	p.do(func(core *origin.Attachment) {
		count, _ := core.Settled()
		p.settling = append(p.settling, settling{count, then})
	})
}

func (p *Proxy) reportSettled() {
	_, forGood := p.core.Settled()
	for len(p.settling) > 0 && p.settling[0].count <= forGood {
		p.settling[0].then()
		p.settling[0], p.settling = settling{}, p.settling[1:]
	}
}
