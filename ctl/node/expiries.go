package node

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/history"
	"warren/ctl/past"
	"warren/retry"
)

// fewAuthorities is how many private authorities a file may have for each to count as chosen for the clients.
const fewAuthorities = 10

// markUnused marks the authorities whose ends concern nobody. Those matter that stand behind the listener's own chain,
// and the private ones by which it checks its peers, unless the file also has their renewals.
func markUnused(authorities, chain []admin.Certificate, verifies bool) []admin.Certificate {
	issuers := map[string]bool{}
	for _, c := range chain {
		for name := c.Issuer; name != "" && !issuers[name]; {
			issuers[name] = true
			if i := slices.IndexFunc(authorities, func(a admin.Certificate) bool { return a.Subject == name }); i >= 0 {
				name = authorities[i].Issuer
			}
		}
	}
	var private []int
	for i, a := range authorities {
		if verifies && !isPublic(a) {
			private = append(private, i)
		}
	}
	for i, a := range authorities {
		renewed := slices.ContainsFunc(authorities, func(b admin.Certificate) bool {
			return !a.Replaced && b.Subject == a.Subject && b.NotAfter.After(a.NotAfter) && b.NotBefore.Before(time.Now())
		})
		matters := issuers[a.Subject] || len(private) <= fewAuthorities && slices.Contains(private, i)
		authorities[i].Unused = !a.NotAfter.IsZero() && (renewed || !matters)
	}
	return authorities
}

// isPublic says whether an authority is among those that the operating system trusts.
func isPublic(a admin.Certificate) bool {
	block, _ := pem.Decode([]byte(a.PEM))
	if block == nil {
		return false
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err == nil {
		_, err = c.Verify(x509.VerifyOptions{CurrentTime: c.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	}
	return err == nil
}

const (
	expiryInterval = time.Minute
	// renewalInterval is how often the files are read while a certificate has expired.
	renewalInterval = 5 * time.Second
)

// followExpiries tells the log and the history when a certificate expires and when it is replaced, until ctx ends.
func followExpiries(ctx context.Context, p process, events *history.Log) {
	logged := map[string]bool{}
	for pause := renewalInterval; ; {
		if !retry.Sleep(ctx, pause) {
			return
		}
		pause = expiryInterval
		expired := map[string]bool{}
		for _, c := range p.certificates() {
			left, subject := time.Until(c.NotAfter), fmt.Sprintf("the certificate %s of %s", c.Subject, p.cfg.Node)
			switch {
			case c.Unused || c.NotAfter.IsZero() || expired[subject]:
			case left > 0:
				pause = min(pause, left+time.Second)
			default:
				if expired[subject], pause = true, min(pause, renewalInterval); !logged[subject] {
					p.cfg.Log.Error("certificate has expired", "name", c.Subject, "path", c.File)
				}
			}
		}
		for subject := range logged {
			if !expired[subject] {
				p.cfg.Log.Info("expired certificate replaced", "name", subject)
			}
		}
		logged = expired
		noteExpiries(events, p.cfg.Node, expired)
	}
}

// noteExpiries goes by what the history has, since an expiry may have begun before the node's start.
func noteExpiries(events *history.Log, node string, expired map[string]bool) {
	e := history.Event{Time: history.Now(), Kind: history.Certificate, Node: node}
	for e.Subject = range expired {
		if !events.Lasts(e) {
			e.Reason, e.Text = history.Begins, e.Subject+" has expired"
			events.Add(e)
		}
	}
	for _, old := range events.Read(history.Query{Kinds: []history.Kind{history.Certificate}, Limit: past.MostEvents}) {
		if e.Subject = old.Subject; old.Node == node && !expired[e.Subject] && events.Lasts(e) {
			e.Reason, e.Text = history.Ends, e.Subject+" was replaced"
			events.Add(e)
		}
	}
}
