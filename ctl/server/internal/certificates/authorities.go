package certificates

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
)

// maxRelevantPrivateCAs is the largest number of private certificate authorities in a file for which each is assumed to be there for some clients.
const maxRelevantPrivateCAs = 10

// markUnused marks the certificate authorities whose expiry does not matter, so that they cause no warnings. An authority matters if it is
// an issuer in the listener's own chain, or if it is one of a few private authorities by which the listener verifies its peers. It does not
// matter if the file also has its renewal.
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
			// A Replaced certificate is no longer in the file, but the listener still uses it, so a renewal in the file does not help.
			return !a.Replaced && b.Subject == a.Subject && b.NotAfter.After(a.NotAfter) &&
				b.NotBefore.Before(time.Now())
		})
		matters := issuers[a.Subject] || len(private) <= maxRelevantPrivateCAs && slices.Contains(private, i)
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
		_, err = c.Verify(x509.VerifyOptions{
			CurrentTime: c.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		})
	}
	return err == nil
}

// RevocationLists lists the newest certificate revocation list of each authority, and the files that are unusable.
func (v Inventory) RevocationLists(context.Context, admin.None) (all []admin.RevocationList, _ error) {
	c := v.Config
	modes := []string{
		c.Management.HTTP.TLS.Revocation, c.Prometheus.HTTP.TLS.Revocation, c.ClientTLS.Revocation,
		c.STOMP.Web.TLS.Revocation, c.MQTT.Web.TLS.Revocation,
	}
	modes = slices.DeleteFunc(modes, func(mode string) bool { return mode == "" })
	if len(modes) == 0 {
		return nil, nil
	}
	// A stored list is needed if some listener refuses clients without a current list, and lists are not downloaded.
	demanded := slices.ContainsFunc(modes, func(mode string) bool { return mode != config.RevocationBestEffort })
	for _, l := range clienttls.StoredLists(c.RevocationLists.Directories) {
		list := admin.RevocationList{File: l.File, Issuer: l.Issuer, From: l.From, Until: l.Until}
		list.Needed = demanded && c.RevocationLists.FetchTimeout == 0
		if l.Err != nil {
			list.Fault = l.Err.Error()
		}
		all = append(all, list)
	}
	return all, nil
}
