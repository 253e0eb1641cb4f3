package firehose

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/cluster/events"
)

// headerValue converts a field of an event to the value of a header. RabbitMQ writes tables, addresses and protocols as the text of Erlang
// terms, and the services that follow its events parse that text.
func headerValue(v any) any {
	switch v := v.(type) {
	case uint64:
		return int64(v) // not all clients read the field type of a uint64
	case events.Host:
		return hostTerm(string(v))
	case events.Protocol:
		return protocolTerm(string(v))
	case events.QueueType:
		return "rabbit_" + string(v) + "_queue"
	case events.Table:
		entries := []any{}
		for _, entry := range v.Entries {
			name := binaryTerm(entry.Name)
			if v.OfMQTT {
				name = entry.Name
			}
			entries = append(entries, entryTerm(name, entry.Value))
		}
		return entries
	}
	return v
}

// hostTerm writes an IP address as a tuple of its parts, such as {127,0,0,1}. A host name stays as it is.
func hostTerm(host string) string {
	address, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	octets := address.AsSlice()
	if address.Is4() {
		return "{" + numbers(octets) + "}"
	}
	var groups []uint16
	for i := 0; i < len(octets); i += 2 {
		groups = append(groups, uint16(octets[i])<<8|uint16(octets[i+1]))
	}
	return "{" + numbers(groups) + "}"
}

// protocolTerm writes a protocol's name as {0,9,1}, {'MQTT',{3,1,1}} or {'STOMP',"1.2"}.
func protocolTerm(protocol string) string {
	space := strings.LastIndexByte(protocol, ' ')
	if space < 0 {
		return protocol
	}
	name, version := protocol[:space], protocol[space+1:]
	tuple := "{" + strings.ReplaceAll(version, "-", ",") + "}"
	switch {
	case protocol == info.ProtocolAMQP091:
		return tuple
	case protocol == info.ProtocolAMQP10:
		return `{'AMQP',"1.0"}`
	case version == "3-1":
		tuple = "{3,1,0}"
	case strings.HasSuffix(name, info.ProtocolSTOMP):
		return fmt.Sprintf("{'%s',%q}", name, version)
	}
	return fmt.Sprintf("{'%s',%s}", name, tuple)
}

// entryTerm writes an entry of a table as {Name,Type,Value}.
func entryTerm(name string, v info.Value) string {
	return fmt.Sprintf("{%s,%s,%s}", name, v.Kind, valueTerm(v))
}

func valueTerm(v info.Value) string {
	var parts []string
	switch v.Kind {
	case info.KindLongStr, info.KindBinary:
		return binaryTerm(v.Text)
	case info.KindBool:
		return strconv.FormatBool(v.Bool)
	case info.KindVoid:
		return "undefined"
	case info.KindFloat, info.KindDouble:
		text := strconv.FormatFloat(v.Float, 'g', -1, 64)
		if strings.ContainsAny(text, ".eNI") { // a fraction, an exponent, NaN or Inf
			return text
		}
		return text + ".0"
	case info.KindTable:
		for _, entry := range v.Table {
			parts = append(parts, entryTerm(binaryTerm(entry.Name), entry.Value))
		}
	case info.KindArray:
		for _, element := range v.List {
			parts = append(parts, fmt.Sprintf("{%s,%s}", element.Kind, valueTerm(element)))
		}
	default:
		return strconv.FormatInt(v.Int, 10)
	}
	return "[" + strings.Join(parts, ",") + "]"
}

var erlangEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "\t", `\t`)

// binaryTerm writes <<"text">> if every byte is printable in Latin-1, as Erlang does, and otherwise the bytes as numbers. Unlike RabbitMQ,
// it also uses numbers for a text that is not UTF-8, because some clients cannot decode such a header.
func binaryTerm(text string) string {
	if text == "" {
		return "<<>>"
	}
	escaped := erlangEscapes.Replace(text)
	unprintable := func(b byte) bool { return b < ' ' || (b > '~' && b < 0xA0) }
	if slices.ContainsFunc([]byte(escaped), unprintable) || !utf8.ValidString(text) {
		return "<<" + numbers([]byte(text)) + ">>"
	}
	return `<<"` + escaped + `">>`
}

// numbers joins numbers with commas.
func numbers[N uint8 | uint16](all []N) string {
	texts := make([]string, len(all))
	for i, n := range all {
		texts[i] = strconv.Itoa(int(n))
	}
	return strings.Join(texts, ",")
}
