package certificates

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"warren/ctl/admin"
)

func TestWhichAuthoritiesMatter(t *testing.T) {
	authority := func(subject, issuer string, years int) admin.Certificate {
		return admin.Certificate{Subject: subject, Issuer: issuer, NotAfter: time.Now().AddDate(years, 0, 0)}
	}
	few := []admin.Certificate{
		authority("middle", "root", 1), authority("root", "root", -1), authority("root", "root", 5),
		authority("clients", "clients", 1),
	}
	many := slices.Clone(few)
	for i := range maxRelevantPrivateCAs {
		many = append(many, authority(fmt.Sprint(i), fmt.Sprint(i), -1))
	}
	for _, tc := range []struct {
		file     []admin.Certificate
		verifies bool
		want     []int
	}{{few, true, []int{0, 2, 3}}, {few, false, []int{0, 2}}, {many, true, []int{0, 2}}} {
		var matter []int
		for i, a := range markUnused(slices.Clone(tc.file), []admin.Certificate{{Issuer: "middle"}}, tc.verifies) {
			if !a.Unused {
				matter = append(matter, i)
			}
		}
		if !slices.Equal(matter, tc.want) {
			t.Errorf("of %d authorities, %v matter, want %v", len(tc.file), matter, tc.want)
		}
	}
}
