package adopt

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door/amqp/amqpclient"
)

// The settings of rabbitmq.conf are no part of the definitions, so an adoption cannot import them. This file compares those that the old
// cluster reveals with Warren's, and names each one that would become stricter.

// Limits are the settings of this node that the old cluster's are compared with, as far as the node's status lacks them. 0 means no limit.
type Limits struct {
	ConsumerTimeout, Heartbeat time.Duration
	FrameMax                   uint32
	ChannelMax                 uint16
}

// stricterSetting is a key of the configuration, with its values in both clusters.
type stricterSetting struct {
	key, old, warren string
	effect           string // what Warren's value does to clients
}

func (s stricterSetting) reason() string {
	return fmt.Sprintf("it is %s in the old cluster and %s in Warren, %s", s.old, s.warren, s.effect)
}

func (s stricterSetting) remedy() string {
	return fmt.Sprintf("to keep it, set %s = %s on each node of Warren, and restart them", s.key, s.old)
}

func (s stricterSetting) String() string {
	return fmt.Sprintf("%s becomes stricter: %s; %s", s.key, s.reason(), s.remedy())
}

// ifLower returns the setting if Warren's limit is below the old one. 0 means no limit, for which the configuration has the word off.
func ifLower(key string, old, warren uint64, off, effect string) []stricterSetting {
	if warren == 0 || (old != 0 && old <= warren) {
		return nil
	}
	s := stricterSetting{key, strconv.FormatUint(old, 10), strconv.FormatUint(warren, 10), effect}
	if old == 0 {
		s.old = off
	}
	return []stricterSetting{s}
}

// stricterConsumerTimeout compares Warren's consumer timeout with the longest that the old cluster gives a consumer. seen is false if no
// consumer reveals that setting. A queue with a timeout of its own keeps it, so its consumers do not count.
func (e inventory) stricterConsumerTimeout(warren time.Duration) (_ []stricterSetting, seen bool) {
	ownTimeout := map[string]bool{}
	for _, q := range e.queues {
		ownTimeout[q.Name] = q.has("consumer-timeout")
	}
	var longest uint64
	for _, c := range e.consumers {
		if len(c.Timeout) == 0 || ownTimeout[c.Queue.Name] { // older releases list no timeout
			continue
		}
		var millis uint64
		_ = json.Unmarshal(c.Timeout, &millis) // a word, such as "undefined", means no timeout
		longest, seen = max(longest, cmp.Or(millis, math.MaxUint64)), true
	}
	if !seen {
		return nil, false
	}
	if longest == math.MaxUint64 {
		longest = 0
	}
	const effect = "which closes the channel of a consumer that holds a message for more milliseconds than that"
	return ifLower("consumer_timeout", longest, uint64(warren.Milliseconds()), "undefined", effect), true
}

// stricterThanOffer compares Warren's settings with what the old cluster offers a client that connects. mechanisms are Warren's.
func (l Limits) stricterThanOffer(old amqpclient.Offer, mechanisms []string) []stricterSetting {
	all := slices.Concat(
		ifLower("channel_max", uint64(old.ChannelMax), uint64(l.ChannelMax), "0", "which refuses a client that asks for more channels"),
		ifLower("frame_max", uint64(old.FrameMax), uint64(l.FrameMax), "0", "which refuses larger frames, and so larger headers"),
		ifLower("heartbeat", uint64(old.Heartbeat), uint64(l.Heartbeat/time.Second), "0", "which closes a busy client sooner, unless it sets its own"),
	)
	for i, name := range old.Mechanisms {
		if !slices.Contains(mechanisms, name) && slices.Contains([]string{"PLAIN", "AMQPLAIN", "EXTERNAL"}, name) {
			all = append(all, stricterSetting{"auth_mechanisms." + strconv.Itoa(i+1), name, "missing", "which refuses the clients that log in that way"})
		}
	}
	return all
}

// nodeLimits are the thresholds of a node's alarms in bytes, as the HTTP API lists them. They are nil for a node that is down, and
// without statistics.
type nodeLimits struct {
	Memory   *uint64 `json:"mem_limit"`
	DiskFree *uint64 `json:"disk_free_limit"`
}

// stricterAlarms names the alarms that block publishers sooner in Warren than on any node of the old cluster. Limits that follow from the
// size of the machine are rounded differently, so a difference of a hundredth does not count.
func stricterAlarms(old []nodeLimits, warren admin.NodeStatus) (all []stricterSetting) {
	var memory, disk []uint64
	for _, n := range old {
		if n.Memory != nil && n.DiskFree != nil {
			memory, disk = append(memory, *n.Memory), append(disk, *n.DiskFree)
		}
	}
	if len(memory) == 0 {
		return nil
	}
	const effect = "which blocks publishers sooner"
	clearlyBelow := func(a, b uint64) bool { return a < b-b/100 }
	if least := slices.Min(memory); clearlyBelow(warren.MemoryLimit, least) {
		all = ifLower("vm_memory_high_watermark.absolute", least, warren.MemoryLimit, "", effect)
	}
	if most := slices.Max(disk); clearlyBelow(most, warren.DiskFreeLimit) {
		all = append(all, stricterSetting{"disk_free_limit.absolute", strconv.FormatUint(most, 10), strconv.FormatUint(warren.DiskFreeLimit, 10), effect})
	}
	return all
}

// stricterListeners names a listener for AMQP, with TLS or without, of a kind that only the old cluster has.
func stricterListeners(old []listener, warren []info.Listener) (all []stricterSetting) {
	has := func(protocol string) bool {
		return slices.ContainsFunc(warren, func(l info.Listener) bool { return l.Protocol == protocol })
	}
	if !has("amqp") && !has("amqp/ssl") { // a node that serves no clients now, as in maintenance, lists no listeners
		return nil
	}
	for _, kind := range [][2]string{{"amqp", "listeners.tcp.default"}, {"amqp/ssl", "listeners.ssl.default"}} {
		protocol, key := kind[0], kind[1]
		if i := slices.IndexFunc(old, func(l listener) bool { return l.Protocol == protocol }); i >= 0 && !has(protocol) {
			all = append(all, stricterSetting{key, fmt.Sprint(old[i].Port), "missing", "where such clients cannot connect"})
		}
	}
	return all
}

// settingsComparison gathers what the virtual hosts of the old cluster reveal about its settings.
type settingsComparison struct {
	offer       amqpclient.Offer
	listeners   []listener
	consumers   []stricterSetting
	timeoutSeen bool
}

// addVHost adds what one virtual host reveals.
func (c *settingsComparison) addVHost(e inventory, offer amqpclient.Offer, v overview, warren Limits) {
	stricter, seen := e.stricterConsumerTimeout(warren.ConsumerTimeout)
	c.offer, c.listeners, c.timeoutSeen = offer, v.Listeners, c.timeoutSeen || seen
	for _, s := range stricter {
		if !slices.Contains(c.consumers, s) {
			c.consumers = append(c.consumers, s)
		}
	}
}

// notesOnSettings returns a note for each setting that would become stricter, and one for the settings that could not be compared.
func (s *Service) notesOnSettings(ctx context.Context, old rabbitSide, c settingsComparison) (notes []string) {
	own, err := admin.Status.Ask(ctx, s.Node(s.Self), admin.None{})
	var nodes []nodeLimits
	if err == nil {
		err = old.get(ctx, "nodes?columns=mem_limit,disk_free_limit", &nodes)
	}
	if err != nil {
		return []string{fmt.Sprintf("the old cluster's settings, such as consumer_timeout, could not be compared with Warren's: %v", err)}
	}
	for _, setting := range slices.Concat(c.consumers, s.Limits.stricterThanOffer(c.offer, own.AuthMechanisms),
		stricterListeners(c.listeners, own.Listeners), stricterAlarms(nodes, own)) {
		notes = append(notes, setting.String())
	}
	hidden := []string{"max_message_size"}
	if !c.timeoutSeen && s.Limits.ConsumerTimeout > 0 {
		hidden = append(hidden, "consumer_timeout")
	}
	return append(notes, fmt.Sprintf("the old cluster does not show all its settings, such as %s; give Warren's nodes its rabbitmq.conf",
		strings.Join(hidden, " and ")))
}

// sayConsumerTimeout adds a stricter consumer timeout to the report of a switch. Consumers may have connected since the start of the
// adoption, and the old cluster's timeout has applied to them while they were passed through.
func (s *Service) sayConsumerTimeout(report *admin.ImportReport, e inventory) {
	stricter, _ := e.stricterConsumerTimeout(s.Limits.ConsumerTimeout)
	for _, setting := range stricter {
		report.Lines = append(report.Lines, admin.ImportLine{
			Outcome: admin.ImportChanged, Subject: setting.key, Reason: setting.reason(), Remedy: setting.remedy(),
		})
	}
}
