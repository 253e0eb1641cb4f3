package conformance

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// parseTable reads words of the form NAME=VALUE.
func parseTable(words []string) (door.Table, error) {
	table := door.Table{}
	for _, word := range words {
		name, text, _ := strings.Cut(word, "=")
		value, err := parseField(text)
		if err != nil {
			return nil, fmt.Errorf("field %q: %w", word, err)
		}
		table[name] = value
	}
	return table, nil
}

func parseField(word string) (any, error) {
	tag, text, _ := strings.Cut(word, ":")
	switch tag {
	case "V":
		return nil, nil
	case "S":
		return text, nil
	case "x":
		return []byte(text), nil
	case "t":
		return strconv.ParseBool(text)
	case "F":
		return parseTable(elements(text))
	case "A":
		array := []any{}
		for _, element := range elements(text) {
			value, err := parseField(element)
			if err != nil {
				return nil, err
			}
			array = append(array, value)
		}
		return array, nil
	case "f", "d":
		f, err := strconv.ParseFloat(text, 64)
		return map[string]any{"f": float32(f), "d": f}[tag], err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	value, known := map[string]any{
		"b": int8(n), "B": uint8(n), "s": int16(n), "u": uint16(n), "I": int32(n), "i": uint32(n), "l": n, "L": uint64(n),
		"T": door.Timestamp(n), "D": door.Decimal{Scale: 1, Value: uint32(n)},
	}[tag]
	if !known {
		return nil, fmt.Errorf("unknown type %q", tag)
	}
	return value, err
}

// elements splits what stands in brackets at the commas that are not nested deeper.
func elements(text string) (parts []string) {
	depth, start := 0, 1
	for i, c := range text {
		switch c {
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		if (c == ',' && depth == 1 || depth == 0) && i > start {
			parts, start = append(parts, text[start:i]), i+1
		}
	}
	return parts
}

var typeTags = map[string]string{
	"longstr": "S", "bool": "t", "byte": "b", "unsignedbyte": "B", "short": "s", "unsignedshort": "u", "signedint": "I", "unsignedint": "i",
	"long": "l", "float": "f", "double": "d", "timestamp": "T",
}

func formatField(value any) string {
	switch v := value.(type) {
	case nil:
		return "V:"
	case []byte:
		return "x:" + string(v)
	case door.Decimal:
		return fmt.Sprint("D:", v.Value)
	case door.Table:
		return "F:{" + strings.Join(formatTable(v), ",") + "}"
	case []any:
		var parts []string
		for _, element := range v {
			parts = append(parts, formatField(element))
		}
		return "A:[" + strings.Join(parts, ",") + "]"
	}
	return fmt.Sprint(typeTags[field.TypeName(value)], ":", value)
}

func formatTable(table door.Table) (words []string) {
	for _, name := range slices.Sorted(maps.Keys(table)) {
		words = append(words, name+"="+formatField(table[name]))
	}
	return words
}

// parseProperties takes the fields whose names begin with @ for properties, and the others for headers.
func parseProperties(words []string) (p property.List, err error) {
	if p.Headers, err = parseTable(words); err != nil {
		return p, err
	}
	for name, value := range p.Headers {
		text, _ := value.(string)
		number, _ := field.Integer(value)
		switch name {
		case "@delivery_mode":
			p.Present, p.DeliveryMode = p.Present|property.DeliveryMode, uint8(number)
		case "@priority":
			p.Present, p.Priority = p.Present|property.Priority, uint8(number)
		case "@timestamp":
			p.Present, p.Timestamp = p.Present|property.Timestamp, door.Timestamp(number)
		case "@expiration":
			p.Present, p.Expiration = p.Present|property.Expiration, text
		case "@message_id":
			p.Present, p.MessageID = p.Present|property.MessageID, text
		case "@user_id":
			p.Present, p.UserID = p.Present|property.UserID, text
		case "@headers": // a table, though it may be empty
			p.Present |= property.Headers
		default:
			p.Present |= property.Headers
			continue
		}
		delete(p.Headers, name)
	}
	return p, nil
}

// formatProperties describes the properties of a message that was received, without what differs on purpose or by the clock.
func formatProperties(encoded []byte) (string, error) {
	properties, err := property.Table(encoded)
	if err != nil {
		return "", err
	}
	if text, ok := properties["expiration"].(string); ok {
		ms, _ := property.ParseExpiration([]byte(text)) // RabbitMQ writes the number anew; Warren leaves properties as they are
		properties["expiration"] = fmt.Sprint(ms)
	}
	headers, _ := properties["headers"].(door.Table)
	deaths, _ := headers["x-death"].([]any)
	for _, death := range deaths {
		if table, ok := death.(door.Table); ok {
			delete(table, "time")
		}
		delete(headers, "CC") // Warren removes it with a dead-letter routing key, as RabbitMQ's documentation says
	}
	return strings.Join(formatTable(properties), " "), nil
}
