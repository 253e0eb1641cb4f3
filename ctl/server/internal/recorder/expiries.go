package recorder

import (
	"fmt"
	"time"

	"warren/ctl/admin/history"
	"warren/ctl/monitor/historystore"
	"warren/metadata/base/retry"
)

const (
	expiryInterval = time.Minute
	// renewalInterval is how often the certificate files are checked while a certificate is expired.
	renewalInterval = 5 * time.Second
)

// followExpiries records in the log and the history when a certificate expires and when it is replaced.
func (r *Recorder) followExpiries() {
	logged := map[string]bool{}
	for pause := renewalInterval; ; {
		if !retry.Sleep(r.ctx, pause) {
			return
		}
		pause = expiryInterval
		expired := map[string]bool{}
		for _, c := range r.from.Certificates() {
			left, subject := time.Until(c.NotAfter), fmt.Sprintf("the certificate %s of %s", c.Subject, r.cfg.Node)
			switch {
			case c.Unused || c.NotAfter.IsZero() || expired[subject]:
			case left > 0:
				pause = min(pause, left+time.Second)
			default:
				expired[subject], pause = true, min(pause, renewalInterval)
				if !logged[subject] {
					r.cfg.Log.Error("certificate has expired", "name", c.Subject, "path", c.File)
				}
			}
		}
		for subject := range logged {
			if !expired[subject] {
				r.cfg.Log.Info("expired certificate replaced", "name", subject)
			}
		}
		logged = expired
		noteExpiries(r.past.Events, r.cfg.Node, expired, r.n.Now())
	}
}

// noteExpiries adds an event for each certificate that has newly expired or was replaced. It compares with the history instead of its own
// state, since an expiry may have begun before the node started.
func noteExpiries(events *history.Log, node string, expired map[string]bool, now time.Time) {
	e := history.Event{Time: now.UnixMilli(), Kind: history.Certificate, Node: node}
	for e.Subject = range expired {
		if !events.IsOngoing(e) {
			e.Reason, e.Text = history.ConditionBegan, e.Subject+" has expired"
			events.Add(e)
		}
	}
	for _, old := range events.Read(history.Query{Kinds: []history.Kind{history.Certificate}, Limit: historystore.MaxEvents}) {
		e.Subject = old.Subject
		if old.Node == node && !expired[e.Subject] && events.IsOngoing(e) {
			e.Reason, e.Text = history.ConditionEnded, e.Subject+" was replaced"
			events.Add(e)
		}
	}
}
