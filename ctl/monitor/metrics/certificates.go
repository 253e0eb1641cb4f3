package metrics

import (
	"maps"
	"slices"

	"warren/ctl/admin"
)

// sendCertificates sends, for each certificate file, the earliest time of expiry and of renewal among its certificates. Both are 0 for a file
// that cannot be used.
func (c *collector) sendCertificates() error {
	if !c.wants("warren") {
		return nil
	}
	all, err := admin.Certificates.All(c.ctx, c.node, admin.None{})
	first, due := map[string]int64{}, map[string]int64{}
	for _, one := range all {
		if one.Unused {
			continue
		}
		end, renewal := max(0, one.NotAfter.Unix()), max(0, one.RenewalDue().Unix())
		if one.Fault != "" {
			end, renewal = 0, 0
		}
		if known, ok := first[one.File]; ok {
			end, renewal = min(end, known), min(renewal, due[one.File])
		}
		first[one.File], due[one.File] = end, renewal
	}
	for _, file := range slices.Sorted(maps.Keys(first)) {
		c.sendAs("warren_certificate_expiry_timestamp_seconds",
			"When the first certificate of the file expires, unused authorities aside; 0 if the file cannot be used",
			float64(first[file]), label("file", file))
		c.sendAs("warren_certificate_renewal_timestamp_seconds", "When one of these has a fifth of its life left, but at most 30 days",
			float64(due[file]), label("file", file))
	}
	return err
}
