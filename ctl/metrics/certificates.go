package metrics

import (
	"maps"
	"slices"

	"warren/ctl/admin"
)

// certificates sends when the first certificate of each file expires. That is 0 for a file that cannot be used.
func (c *collector) certificates() error {
	if !c.wants("warren") {
		return nil
	}
	all, err := admin.Certificates.All(c.ctx, c.node, admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported {
		return nil
	}
	first := map[string]int64{}
	for _, one := range all {
		end := max(0, one.NotAfter.Unix())
		if one.Fault != "" {
			end = 0
		}
		if known, ok := first[one.File]; !ok || end < known {
			first[one.File] = end
		}
	}
	for _, file := range slices.Sorted(maps.Keys(first)) {
		c.sendAs("warren_certificate_expiry_timestamp_seconds", "When the first certificate of the file expires; 0 if the file cannot be used",
			float64(first[file]), label("file", file))
	}
	return err
}
