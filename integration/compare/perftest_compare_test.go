//go:build compare

package compare

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"warren/integration/harness"
)

// perfTest runs RabbitMQ's PerfTest in the virtual host perf, and returns its output.
func perfTest(t *testing.T, addresses []string, options string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*harness.Hang)
	defer cancel()
	args := []string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.language=en", "-cp", installed + "/perftest/lib/*", "com.rabbitmq.perf.PerfTest",
		"--uris", "amqp://" + strings.Join(addresses, "/perf,amqp://") + "/perf",
	}
	out, err := exec.CommandContext(ctx, "java", append(args, strings.Fields(options)...)...).CombinedOutput()
	if err != nil {
		t.Errorf("PerfTest %s: %v\n%s", options, err, out)
	}
	return string(out)
}

// TestPerfTestOptions runs against Warren, or the release of RabbitMQ in PEER_VERSION.
func TestPerfTestOptions(t *testing.T) {
	install(t, "maven", "../clients/perftest", "perftest")
	nodes := startTrio(t, os.Getenv("PEER_VERSION"))
	nodes.addVHost(t, "perf")
	worked := regexp.MustCompile(`(?s)sending rate avg: [1-9].*receiving rate avg: [1-9]`)
	for _, options := range []string{
		"",
		"-x 2 -y 4 -u plain -a -s 4000",
		"-u safe -f persistent -f mandatory -ad false -c 100 -q 100 --multi-ack-every 10",
		"-u safe --predeclared --global-qos 50 --consumer-latency 500",
		"-u transacted -f persistent --ptxsize 10 --ctxsize 10",
		"-u quorum --quorum-queue -c 50 -q 50 --leader-locator balanced",
		"-u stream --stream-queue -c 50 -q 200 --stream-consumer-offset first --max-length-bytes 1gb",
		"--queue-pattern many-%d --queue-pattern-from 1 --queue-pattern-to 10 -x 10 -y 10 --nio-threads 2 --heartbeat-sender-threads 2",
		"--type fanout --exchange all -y 3 --random-routing-key --producer-channel-count 2 --consumer-channel-count 2",
		"--type topic --exchange topics --routing-key a.b --exclusive --json-body --size 2000",
		"-u limited --queue-args x-max-length=100,x-max-priority=5,x-queue-mode=lazy --message-properties priority=3,expiration=9000,a=b",
		"-u single --queue-args x-single-active-consumer=true -y 2 --consumer-args x-priority=5",
		"-u polled --polling --polling-interval 5",
		"-u refused --nack --requeue false",
		"-u large --variable-size 1000:1 --variable-size 500000:1 -c 2 --framemax 8192 --heartbeat 5 --use-millis",
	} {
		out := perfTest(t, nodes.amqp, "-z 3 --rate 100 "+options)
		if !worked.MatchString(out) || strings.Contains(out, "Exception") {
			t.Errorf("PerfTest %s:\n%s", options, out)
		}
	}
}

// TestPerfTestFigures prints the table of docs/benchmarks/features.md, and asserts no speed. One broker runs at a time.
func TestPerfTestFigures(t *testing.T) {
	install(t, "maven", "../clients/perftest", "perftest")
	loads := []string{
		"-s 1000 -c 1", "-s 1000 -c 100", "-s 1000 -c 1000", "-s 1000 -c 100 -x 4 -y 4", "-s 1000 -c 1000 --quorum-queue",
	}
	rates := make([][]string, len(loads))
	for _, release := range []string{"", "3.13.7", "4.2.5"} {
		t.Run(cmp.Or(release, "Warren"), func(t *testing.T) {
			nodes := startTrio(t, release)
			nodes.addVHost(t, "perf")
			for i, load := range loads {
				queue := fmt.Sprint("q", i)
				out := perfTest(t, nodes.amqp[:1], "-z 12 -f persistent -ad false -q 1000 -u "+queue+" "+load)
				rates[i] = append(rates[i], receivedRate(t, out))
				nodes.awaitCopies(t)
				nodes.api.ask(t, "DELETE", "queues/perf/"+queue, "")
			}
		})
	}
	if t.Failed() {
		return
	}
	fmt.Println("| OPTIONS | Warren | RabbitMQ 3.13.7 | RabbitMQ 4.2.5 |\n| --- | --- | --- | --- |")
	for i, load := range loads {
		fmt.Printf("| `%s` | %s |\n", load, strings.Join(rates[i], " | "))
	}
}

// receivedRate is the median of PerfTest's lines for each second, without those in which Java warms up.
func receivedRate(t *testing.T, out string) string {
	const warmUp = 3
	var rates []float64
	for _, line := range regexp.MustCompile(`received: ([0-9.]+) msg/s`).FindAllStringSubmatch(out, -1) {
		rate, _ := strconv.ParseFloat(line[1], 64) // the pattern has found a number
		rates = append(rates, rate)
	}
	if len(rates) < 2*warmUp {
		t.Fatalf("PerfTest has printed too few rates:\n%s", out)
	}
	rates = rates[warmUp:]
	slices.Sort(rates)
	median := int(rates[len(rates)/2])
	if median < 1000 {
		return strconv.Itoa(median)
	}
	return fmt.Sprintf("%d,%03d", median/1000, median%1000)
}
