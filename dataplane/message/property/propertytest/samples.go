package propertytest

import (
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// EveryType is a table with a value of each type.
func EveryType() field.Table {
	return field.Table{
		"t": true, "b": int8(-1), "B": uint8(200), "s": int16(-300), "u": uint16(60000), "I": int32(-70000), "i": uint32(4e9),
		"l": int64(-5e12), "f": float32(1.5), "d": 2.25, "D": field.Decimal{Scale: 2, Value: 314}, "S": "string", "x": []byte{1, 2},
		"T": field.Timestamp(1700000000), "A": []any{int32(1), "two", field.Table{"three": nil}}, "F": field.Table{"nested": field.Table{}}, "V": nil,
	}
}

// AllProperties returns a list in which every property is set.
func AllProperties() property.List {
	return property.List{Present: 0xfffc, ContentType: "a", ContentEncoding: "b", Headers: EveryType(), DeliveryMode: 2, Priority: 3,
		CorrelationID: "c", ReplyTo: "d", Expiration: "1000", MessageID: "e", Timestamp: 5, Type: "f", UserID: "guest", AppID: "h", ClusterID: "i"}
}
