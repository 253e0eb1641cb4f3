package admin

import (
	"time"

	"warren/ctl/admin/series"

	"warren/dataplane/base/info"
)

// Requests about a node's process. What they set lasts until the node restarts.
const (
	// SetMemoryLimit sets the memory above which the node blocks publishers, SetDiskFreeLimit the free disk space below which it does.
	SetMemoryLimit   Action[Threshold] = "set_memory_limit"
	SetDiskFreeLimit Action[Threshold] = "set_disk_free_limit"
	// SetDiskMonitoring switches the node's limit of free disk space on or off, until it restarts.
	SetDiskMonitoring Action[Switch] = "set_disk_monitoring"
	// SetLogLevel sets the level to debug, info, notice, warning, error, critical or none. Error: CodeValidation.
	SetLogLevel Action[ObjectName] = "set_log_level"
	// RotateLogs begins a new log file. Error: CodeRefused if there is none.
	RotateLogs Action[None] = "rotate_logs"
	// CollectGarbage returns free memory to the system.
	CollectGarbage Action[None] = "collect_garbage"
	// SuspendListeners closes the listeners for clients, but no connection. ResumeListeners opens them again.
	SuspendListeners Action[None] = "suspend_listeners"
	ResumeListeners  Action[None] = "resume_listeners"

	// Environment lists the configuration in effect, passwords hidden.
	Environment List[None, Setting] = "environment"
	// Process describes the process and its machine.
	Process Query[None, ProcessInfo] = "process"
	// Log lists the last lines of the log and, if asked to, follows it.
	Log List[LogQuery, LogLine] = "log"
	// Events follows what happens on the node. Error: CodePattern.
	Events List[EventQuery, Event] = "events"
	// Activity is what a node has counted since it started.
	Activity Query[ActivityQuery, NodeActivity] = "activity"
	// Series returns time series of the figures that this node has measured. For each query it adds up the objects that the query names.
	Series List[[]SeriesQuery, FigureSeries] = "series"
	// ClusterSeries is Series for the whole cluster, from the node's copy of what all nodes have measured. It leaves out
	// the times for which figures are missing. Error: CodeUnsupported if the node keeps no such copy.
	ClusterSeries List[[]SeriesQuery, FigureSeries] = "cluster_series"
	// OfferHistory and SeriesPage are how nodes copy samples and events from each other.
	OfferHistory Query[HistoryCursors, HistoryOffer]         = "offer_past"
	SeriesPage   Query[series.PageQuery, []series.LogUpdate] = "series_page"
	// Logins counts the logins of clients, in one row, or in one for each address and user while TrackLoginSources is on.
	Logins            List[Switch, LoginCount] = "logins"
	ResetLogins       Action[None]             = "reset_logins"
	TrackLoginSources Action[Switch]           = "track_login_sources"
	// Resolve asks the node for the addresses of a host. Error: CodeNotFound.
	Resolve List[HostQuery, string] = "resolve"
)

// Setting is a key of rabbitmq.conf and its value.
type Setting struct {
	Name  string `msgpack:"name"`
	Value string `msgpack:"value"`
}

// SwitchPlugins opens and closes the ports of other protocols until the node stops. It returns NodeStatus.Plugins.
const SwitchPlugins Query[PluginSwitch, []string] = "switch_plugins"

// PluginSwitch names some of info.ProtocolPlugins.
type PluginSwitch struct {
	Enable  []string `msgpack:"enable"`
	Disable []string `msgpack:"disable"`
}

// Switch is an argument that is on or off.
type Switch struct {
	On bool `msgpack:"on"`
}

// Threshold is a number of bytes, or a fraction of the machine's memory. If both are zero, it specifies nothing.
type Threshold struct {
	Absolute uint64  `msgpack:"absolute"`
	Relative float64 `msgpack:"relative"`
}

// HostQuery asks for addresses. Network is ip4 or ip6.
type HostQuery struct {
	Host    string `msgpack:"host"`
	Network string `msgpack:"network"`
}

// ProcessInfo is a node's process and the machine as the process sees it.
type ProcessInfo struct {
	Arguments    []string           `msgpack:"arguments"`
	Environment  []string           `msgpack:"environment"` // NAME=VALUE of the variables that a node reads
	CookieHash   string             `msgpack:"cookie_hash"` // base64 of a hash that does not give the cookie away
	Interfaces   []NetworkInterface `msgpack:"interfaces"`
	Resolver     []info.NodeText    `msgpack:"resolver"` // the settings that decide how names are resolved, with their values
	Certificates []Certificate      `msgpack:"certificates"`
	CPU          []CPUTime          `msgpack:"cpu"`     // of each thread, since it started
	Waiting      []Goroutines       `msgpack:"waiting"` // goroutines that seem stuck: for a minute or more they have waited for a lock or the like
}

// NetworkInterface is a network interface of the node's machine.
type NetworkInterface struct {
	Name      string   `msgpack:"name"`
	Hardware  string   `msgpack:"hardware"`
	Addresses []string `msgpack:"addresses"` // ADDRESS/PREFIX
	Flags     []string `msgpack:"flags"`
}

// Certificate describes a certificate that a listener presents, or that of an authority which it trusts.
type Certificate struct {
	Protocol  string    `msgpack:"protocol"` // of the listener
	Port      uint16    `msgpack:"port"`
	File      string    `msgpack:"file"`
	Subject   string    `msgpack:"subject"`
	Issuer    string    `msgpack:"issuer"`
	NotBefore time.Time `msgpack:"not_before"`
	NotAfter  time.Time `msgpack:"not_after"`
	Authority bool      `msgpack:"authority"`
	PEM       string    `msgpack:"pem"`
	// Fault says why the file cannot be used with its key. The listener then goes on with the pair that it had before.
	Fault string `msgpack:"fault,omitempty"`
	// Part means that this entry stands for a damaged part of File, whose other certificates can be read.
	Part bool `msgpack:"part,omitempty"`
	// Replaced means that File no longer holds the certificate, but the listener still uses it.
	Replaced bool `msgpack:"replaced,omitempty"`
	// Unused means that the authority's expiry would affect nobody, as far as the node can tell.
	Unused bool `msgpack:"unused,omitempty"`
}

// RenewalDue is when a fifth of the certificate's life is left, but at most 30 days. Tools that renew certificates
// mostly do so when a third is left.
func (c Certificate) RenewalDue() time.Time {
	return c.NotAfter.Add(-min(c.NotAfter.Sub(c.NotBefore)/5, 30*24*time.Hour))
}

// CPUTime is a thread's processor time in seconds.
type CPUTime struct {
	Name   string  `msgpack:"name"`
	User   float64 `msgpack:"user"`
	System float64 `msgpack:"system"`
}

// Goroutines is a group of goroutines that wait at the same place.
type Goroutines struct {
	Count int      `msgpack:"count"`
	Since string   `msgpack:"since"` // "12 minutes"
	State string   `msgpack:"state"`
	Stack []string `msgpack:"stack"`
}

// LogQuery asks for the last Lines of the log. With Follow, new lines are sent too, for the duration For or, if that is 0, until the client
// closes.
type LogQuery struct {
	Lines  int           `msgpack:"lines"`
	Follow bool          `msgpack:"follow"`
	For    time.Duration `msgpack:"for"`
}

// LogLine is one line of the log, without its newline. Missed counts the lines before it that were dropped because they came too fast.
type LogLine struct {
	Text   string `msgpack:"text"`
	Missed int    `msgpack:"missed"`
}

// EventQuery asks for the events whose names match Pattern, or all if it is empty. They are sent for the duration For or, if that is 0,
// until the client closes.
type EventQuery struct {
	Pattern string        `msgpack:"pattern"`
	For     time.Duration `msgpack:"for"`
}

// Event is something that happened on a node. Fields is a JSON object with its properties. Missed counts the events before it that were
// dropped because they came too fast.
type Event struct {
	Name   string `msgpack:"name"`
	At     int64  `msgpack:"at"` // ms since 1970
	Fields []byte `msgpack:"fields"`
	Missed int    `msgpack:"missed"`
}

// LoginCount is how often clients tried to log in. Source and User are empty in a sum.
type LoginCount struct {
	Protocol  string `msgpack:"protocol"`
	Source    string `msgpack:"source"`
	User      string `msgpack:"user"`
	Failed    uint64 `msgpack:"failed"`
	Succeeded uint64 `msgpack:"succeeded"`
}
