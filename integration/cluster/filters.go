package cluster

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Filter drops packets between nodes at the switch of their Namespaces, so the senders learn nothing of it. It needs nftables.
type Filter struct {
	w     *Namespaces
	table string
}

// Packets selects those that a Filter drops.
type Packets string

// LargerThan is a wrong MTU.
func LargerThan(bytes int) Packets { return Packets(fmt.Sprintf("meta length > %d", bytes)) }

// AboveRate is a provider's rate limit.
func AboveRate(megabits int) Packets {
	return Packets(fmt.Sprintf("limit rate over %d bytes/second", megabits*1_000_000/8))
}

// AtRandom is a lossy line.
func AtRandom(percent int) Packets {
	return Packets(fmt.Sprintf("numgen random mod 100 < %d", percent))
}

// Paths lists the receivers of each sender. They share the sender's rate.
type Paths map[int][]int

// Drop installs a Filter.
func (w *Namespaces) Drop(packets Packets, paths Paths) Filter {
	w.c.t.Helper()
	w.filters++
	f := Filter{w, fmt.Sprint("table bridge filter", w.filters)}
	rules := ""
	for from, receivers := range paths {
		var ports []string
		for _, to := range receivers {
			ports = append(ports, fmt.Sprint("port", to))
		}
		rules += fmt.Sprintf("iifname port%d oifname { %s } %s counter drop; ", from, strings.Join(ports, ", "), packets)
	}
	w.nft(fmt.Sprintf("add %s { chain passing { type filter hook forward priority 0; %s}; }", f.table, rules))
	return f
}

var packetCounter = regexp.MustCompile(`counter packets (\d+)`)

// Dropped counts the packets that the filter has dropped.
func (f Filter) Dropped() (packets int) {
	for _, found := range packetCounter.FindAllStringSubmatch(f.w.nft("list "+f.table), -1) {
		n, _ := strconv.Atoi(found[1]) // these are digits
		packets += n
	}
	return packets
}

// Remove lets the packets pass again.
func (f Filter) Remove() { f.w.nft("delete " + f.table) }

func (w *Namespaces) nft(line string) string {
	w.c.t.Helper()
	out, err := w.Command(context.Background(), 0, "nft", line).CombinedOutput()
	if err != nil {
		w.c.t.Fatalf("nft %s: %v\n%s", line, err, out)
	}
	return string(out)
}
