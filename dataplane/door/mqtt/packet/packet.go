// Package packet encodes and decodes the packets of MQTT 3.1, 3.1.1 and 5, in both directions. It keeps no state.
package packet

import "fmt"

// Version is the protocol level of a CONNECT.
type Version byte

// Versions.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// Type is the type of a packet.
type Type byte

// Types.
const (
	Connect Type = iota + 1
	ConnAck
	Publish
	PubAck
	PubRec
	PubRel
	PubComp
	Subscribe
	SubAck
	Unsubscribe
	UnsubAck
	PingReq
	PingResp
	Disconnect
	Auth
	// will is a pseudo-type for the properties of a will. No packet has this type.
	will
)

var typeNames = [...]string{
	"a packet of type 0", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", "SUBSCRIBE", "SUBACK",
	"UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH", "a will",
}

func (t Type) String() string { return typeNames[t] }

// Reason is a reason code of MQTT 5. In a SUBACK, 0 to 2 are the QoS that is granted.
type Reason byte

// The reasons that Warren gives.
const (
	Success              Reason = 0x00
	NoSubscribers        Reason = 0x10
	NoSubscription       Reason = 0x11
	Unspecified          Reason = 0x80
	Malformed            Reason = 0x81
	ProtocolError        Reason = 0x82
	BrokerError          Reason = 0x83
	UnsupportedVersion   Reason = 0x84
	InvalidClientID      Reason = 0x85
	BadCredentials       Reason = 0x86
	NotAuthorized        Reason = 0x87
	Unavailable          Reason = 0x88
	ShuttingDown         Reason = 0x8B
	BadAuthMethod        Reason = 0x8C
	KeepAliveTimeout     Reason = 0x8D
	TakenOver            Reason = 0x8E
	InvalidFilter        Reason = 0x8F
	InvalidTopic         Reason = 0x90
	UnknownID            Reason = 0x92
	ReceiveMaxExceeded   Reason = 0x93
	InvalidAlias         Reason = 0x94
	TooLarge             Reason = 0x95
	QuotaExceeded        Reason = 0x97
	AdministrativeAction Reason = 0x98
	NoSharing            Reason = 0x9E
)

// Failed reports whether the reason is an error.
func (r Reason) Failed() bool { return r >= Unspecified }

// Error is a refusal with its reason code.
type Error struct {
	Reason Reason
	Text   string
}

// Errorf makes an Error.
func Errorf(reason Reason, format string, args ...any) *Error {
	return &Error{reason, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Text }

// MaxSize is the largest remaining length that a packet can have.
const MaxSize = 1<<28 - 1

// Packet is a packet of any type, with the fields that its type has.
type Packet struct {
	Type       Type
	ID         uint16
	Properties Properties
	// Reason is the reason code of MQTT 5. Earlier versions have a code only in a CONNACK; Append translates to it, but Decode does not
	// translate back.
	Reason Reason

	// PUBLISH
	Topic       string
	Payload     []byte
	QoS         byte
	Dup, Retain bool

	Filters        []Filter // SUBSCRIBE, UNSUBSCRIBE
	Reasons        []Reason // SUBACK, UNSUBACK
	Login          *Login   // CONNECT
	SessionPresent bool     // CONNACK
}

// Login holds the fields of a CONNECT, apart from its properties.
type Login struct {
	Version              Version
	Bridge               bool // the client is another broker, flagged in Mosquitto's way
	ClientID             string
	Clean                bool
	KeepAlive            uint16 // seconds
	User, Password       string
	HasUser, HasPassword bool
	Will                 *Packet // a PUBLISH; nil: none
}

// Filter is a topic filter with the options of its subscription.
type Filter struct {
	Text                       string
	QoS                        byte
	NoLocal, RetainAsPublished bool
	RetainHandling             byte
}

// Values of Filter.RetainHandling.
const (
	RetainedAlways = iota
	RetainedIfNew
	RetainedNever
)

// Flags of the first byte, of a CONNECT, and of a subscription.
const (
	flagRetain, flagDup = 0x01, 0x08

	flagClean, flagWill, flagWillRetain, flagPassword, flagUser = 0x02, 0x04, 0x20, 0x40, 0x80

	flagBridge = 0x80 // in the protocol level

	flagNoLocal, flagRetainAsPublished = 0x04, 0x08
)

// fixedFlags are the flags that a packet of another type than PUBLISH must have.
func fixedFlags(t Type) byte {
	if t == PubRel || t == Subscribe || t == Unsubscribe {
		return 0x02
	}
	return 0
}

func protocolName(v Version) string {
	if v == V31 {
		return "MQIsdp"
	}
	return "MQTT"
}
