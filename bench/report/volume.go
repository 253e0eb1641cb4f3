package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"warren/bench/measure"
)

const aboutVolumes = "# Benchmarks on rented volumes\n\n" +
	"Each of three nodes has [an imitated volume](../design/costs.md#waits-for-the-disk) of its own. The imitation and the client share the processors with\n" +
	"the brokers, which take turns. A figure is the median of its runs, with the smallest and the largest in brackets. `make bench-volumes` writes this page.\n\n" +
	"**Not every column syncs.** Warren, quorum queues, and RabbitMQ 3.13.7's classic queues of version 1, which are its default, confirm a message when the\n" +
	"disks have it. Classic queues of version 2 confirm without syncing, so a power failure can cost them confirmed messages. Figures marked\n" +
	"[`stored-or-consumed`](../applications/queues.md#faster-confirms-on-slow-disks) have that value of the policy key `confirm-when`. All other figures of\n" +
	"Warren have the default, `stored`.\n\n" +
	"The everyday loads count units of work per second, with clients spread over the nodes. Their ratios are Warren's median divided by that of each\n" +
	"RabbitMQ, and their processor time is that of Warren's nodes together.\n"

// volumeRows are the rows of the table for one grade (speed class) of imitated cloud volumes. One publisher sends, and the rows count
// messages that were both confirmed and delivered.
var volumeRows = slices.Concat([]row{
	{"1 KiB, one at a time: messages per second", 0, single, passed},
	{"… p99 of the wait for a confirm, ms", 1, single, confirmP99},
	{"… into a backlog that nobody consumes: confirms per second", 0, intoBacklog, func(r *measure.Result) float64 { return r.ConfirmedPerSec }},
	{"20 KiB, one at a time: messages per second", 0, onePublisher(20*kib, 1), passed},
	{"100 KiB, one at a time: messages per second", 0, onePublisher(100*kib, 1), passed},
	{"1 KiB, several at a time: messages per second", 0, onePublisher(kib, 50), passed},
	{"1 KiB, many at a time: messages per second", 0, onePublisher(kib, 1000), passed},
	{"… processor time of all nodes per message, µs", 0, onePublisher(kib, 1000), cpu},
	{"… memory of all nodes, MB", 0, onePublisher(kib, 1000), func(r *measure.Result) float64 { return r.MB }},
	{"1 MiB: messages per second", 0, large, passed},
	{"master killed: time to the next confirm, ms", 0, failing(measure.FailKill, measure.VictimFollower), firstConfirm},
}, allSyncRows)

// onePublisher selects the runs with messages of a size, and a window of unconfirmed messages.
func onePublisher(size, window int) func(*measure.Result) bool {
	return shape{queues: 1, size: size, window: window, prefetch: 500}.selects
}

// intoBacklog selects the runs that differ from single only in having no consumer.
func intoBacklog(r *measure.Result) bool {
	consumed := *r
	consumed.Params.Consumers = 1
	return r.Params.Consumers == 0 && single(&consumed)
}

const sectionMark = "\n## "

func volumeHeading(grade string) string { return sectionMark + "On " + grade + " volumes\n" }

// VolumeSection returns the section of a grade from the page on volumes, or "" if the page has none.
func VolumeSection(page, grade string) string {
	_, rest, found := strings.Cut(page, volumeHeading(grade))
	if !found {
		return ""
	}
	body, _, _ := strings.Cut(rest, sectionMark)
	return volumeHeading(grade) + body
}

// VolumesPage returns the page on volumes with a new section for one grade. The other sections of the old page stay.
func VolumesPage(old, grade, section string) string {
	sections := ""
	if first := strings.Index(old, sectionMark); first >= 0 {
		sections = old[first:]
	}
	if replaced := VolumeSection(sections, grade); replaced != "" {
		return aboutVolumes + strings.Replace(sections, replaced, section, 1)
	}
	return aboutVolumes + sections + section
}

// Volume writes the section of one grade of rented volumes. failures are the measurements that have no result.
func Volume(w io.Writer, grade, machine string, results []*measure.Result, failures []string) error {
	var page strings.Builder
	fmt.Fprintf(&page, "%s\n%s\n", volumeHeading(grade), machine)
	page.WriteString(comparison("", volumeRows, []int{warrenColumn, consumedColumn, versionOneColumn, mirroredColumn, quorumColumn}, results))
	if slices.ContainsFunc(results, inEveryday) {
		page.WriteString("\n### Everyday loads\n" + everydayTable(results))
	}
	page.WriteString("\n### Commands\n\n")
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
