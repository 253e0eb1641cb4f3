package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"warren/bench/measure"
)

const aboutVolume = "# Benchmarks on %s volumes\n\n" +
	"Each of three nodes has [an imitated volume](../design/costs.md#waits-for-the-disk) of its own. The imitation and the client share the processors with\n" +
	"the brokers, which take turns. A figure is the median of its runs, with the smallest and the largest in brackets. `make bench-volumes` writes this page.\n\n%s\n"

// Volume writes the page of one grade of rented volumes. failures are the measurements that have no result.
func Volume(w io.Writer, grade, machine string, results []*measure.Result, failures []string) error {
	const brokers = 3
	var page strings.Builder
	fmt.Fprintf(&page, aboutVolume, grade, machine)
	page.WriteString(comparison("\n## Throughput, failover and synchronisation\n", slices.Concat(loadRows, allSyncRows), brokers, results))
	if err := Everyday(&page, results); err != nil {
		return err
	}
	page.WriteString("\n## Commands\n\n")
	for i, command := range commands(results) {
		words := strings.Fields(command)[1:]
		for _, place := range []string{"--dir", "--peer-dir", "--json"} { // the script chooses these
			if at := slices.Index(words, place); at >= 0 {
				words = slices.Delete(words, at, at+2)
			}
		}
		fmt.Fprintf(&page, "%d. `bench/on-volumes %s %s`\n", i+1, grade, strings.Join(words, " "))
	}
	for _, failure := range failures {
		fmt.Fprintf(&page, "\nThis has failed: %s\n", failure)
	}
	_, err := io.WriteString(w, page.String())
	return err
}
