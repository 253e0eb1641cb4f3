package admin

import "warren/dataplane/base/info"

// Requests about users, permissions, limits, parameters and definitions. Changes return when every node that can be reached has applied
// them.
const (
	// ListUsers lists all users, or only the one that Name names.
	ListUsers List[ObjectName, info.User] = "list_users"
	// AddUser creates a user. Error: CodeAlreadyExists.
	AddUser Action[Credentials] = "add_user"
	// The error of these four is CodeNoSuchUser.
	DeleteUser     Action[ObjectName]  = "delete_user"
	ChangePassword Action[Credentials] = "change_password"
	ClearPassword  Action[ObjectName]  = "clear_password"
	SetUserTags    Action[info.User]   = "set_user_tags"
	// Authenticate checks a password. Error: CodeDenied, also for a user that does not exist.
	Authenticate Action[Credentials] = "authenticate_user"

	// LogIn checks a user's password as Authenticate does, and from where the user may log in, and returns the user. Error: CodeDenied.
	LogIn Query[Login, info.User] = "log_in"

	// SetPermissions and SetTopicPermissions create or replace. Errors: CodeNoSuchVHost, CodeNoSuchUser, CodePattern with the fault of a
	// regular expression.
	SetPermissions      Action[info.Permission]      = "set_permissions"
	SetTopicPermissions Action[info.TopicPermission] = "set_topic_permissions"
	// ClearPermissions and ClearTopicPermissions succeed where there are none. Errors: CodeNoSuchVHost, CodeNoSuchUser.
	ClearPermissions      Action[info.Permission]         = "clear_permissions"
	ClearTopicPermissions Action[TopicPermissionsRemoval] = "clear_topic_permissions"
	// ListPermissions and ListTopicPermissions. Errors: CodeNoSuchVHost, CodeNoSuchUser.
	ListPermissions      List[AccessQuery, info.Permission]      = "list_permissions"
	ListTopicPermissions List[AccessQuery, info.TopicPermission] = "list_topic_permissions"

	// SetVHostLimits replaces all limits of a virtual host; an empty definition removes them. Errors: CodeNoSuchVHost, CodeBadJSON,
	// CodeValidation, and CodeNotFound if there is nothing to remove.
	SetVHostLimits Action[Limits] = "set_vhost_limits"
	// SetUserLimits changes the limits that the definition names. Errors: CodeNoSuchUser, CodeBadJSON, CodeValidation.
	SetUserLimits Action[Limits] = "set_user_limits"
	// ClearUserLimits removes the limit that Definition names, or all of them for "all". Error: CodeNoSuchUser.
	ClearUserLimits Action[Limits] = "clear_user_limits"
	// ListVHostLimits and ListUserLimits list the virtual hosts and users that have limits. A user who is asked for by name is listed even
	// without limits.
	ListVHostLimits List[AccessQuery, Limits] = "list_vhost_limits"
	ListUserLimits  List[AccessQuery, Limits] = "list_user_limits"

	// SetGlobalParameter creates or replaces a parameter. Errors: CodeBadJSON, CodeValidation.
	SetGlobalParameter Action[info.Parameter] = "set_global_parameter"
	// ClearGlobalParameter removes a parameter. Error: CodeNotFound.
	ClearGlobalParameter Action[ObjectName]         = "clear_global_parameter"
	ListGlobalParameters List[None, info.Parameter] = "list_global_parameters"

	// SetParameter creates or replaces a runtime parameter of a virtual host. Errors: CodeNoSuchVHost, CodeBadJSON, CodeValidation.
	SetParameter Action[ParameterChange] = "set_parameter"
	// ClearParameter removes a runtime parameter. Errors: CodeNoSuchVHost, CodeNotFound.
	ClearParameter Action[ParameterName] = "clear_parameter"
	// ListParameters lists the runtime parameters of one virtual host, or of all, without the operator policies. Error: CodeNoSuchVHost.
	ListParameters List[AccessQuery, info.Parameter] = "list_parameters"

	// ShovelsOfNode lists the shovels that this node runs.
	ShovelsOfNode List[None, info.Shovel] = "shovels_of_node"
	// DefinedShovels and DefinedLinks list the cluster's shovels and federation links from this node's metadata. Each has StateUnknown and
	// the node that is to run it. They are used when that node does not answer.
	DefinedShovels List[None, info.Shovel]         = "defined_shovels"
	DefinedLinks   List[None, info.FederationLink] = "defined_federation_links"
	// LinksOfNode lists the federation links that this node runs. RestartLink restarts one of them, by its ID. Error: CodeNotFound.
	LinksOfNode List[None, info.FederationLink] = "federation_links_of_node"
	RestartLink Action[ObjectName]              = "restart_federation_link"
	// RestartJob restarts a shovel at once, on whichever node it runs. Errors: CodeNotFound, and CodeRefused if a restore has held the shovel.
	RestartJob Action[ParameterName] = "restart_job"
	// StartHeld starts the shovels and federation upstreams that a restore has held, and lists them. An empty VHost or Name selects all.
	// Error: CodeNotFound if Name is that of no shovel or upstream.
	StartHeld Query[ObjectName, []ParameterName] = "start_held"

	// ExportDefinitions lists everything in the cluster that outlives a restart, section by section.
	ExportDefinitions List[None, Definition] = "export_definitions"
	// ImportDefinitions creates single objects, all or none. It fails with the error of the first that is refused. Use ApplyDefinitions for
	// a whole file.
	ImportDefinitions Action[[]Definition] = "import_definitions"
)

// SyncThroughput is the global parameter that limits what each node sends for all its synchronisations, in bytes per second. 0 and no such
// parameter mean no limit.
const SyncThroughput = "warren_sync_throughput"

// Credentials are a user's name and password.
type Credentials struct {
	Name     string `msgpack:"name"`
	Password string `msgpack:"password"`
}

// Login is a user's attempt to log in. Address is the client's, without a port.
type Login struct {
	Name     string `msgpack:"name"`
	Password string `msgpack:"password"`
	Address  string `msgpack:"address"`
	// ForeignOrigin is the origin of the web page that logs in, if that page may belong to another site. It is never sent to other nodes.
	ForeignOrigin string `msgpack:"-"`
}

// AccessQuery asks for one user, one virtual host or both, or with neither for all.
type AccessQuery struct {
	User   string `msgpack:"user"`
	VHost  string `msgpack:"vhost"`
	ByUser bool   `msgpack:"by_user"`
	ByHost bool   `msgpack:"by_host"`
}

// Limits are the limits of a virtual host or a user, as a JSON object of numbers with sorted keys.
type Limits struct {
	Owner      string `msgpack:"owner"`
	Definition string `msgpack:"definition"`
}

// ParameterName names a runtime parameter of a virtual host.
type ParameterName struct {
	VHost     string `msgpack:"vhost"`
	Component string `msgpack:"component"`
	Name      string `msgpack:"name"`
}

// ParameterChange is a runtime parameter; Value is JSON.
type ParameterChange struct {
	VHost     string `msgpack:"vhost"`
	Component string `msgpack:"component"`
	Name      string `msgpack:"name"`
	Value     string `msgpack:"value"`
}

// Definition is one object of a definitions file: JSON as RabbitMQ's tools write it in that section.
type Definition struct {
	Section string `msgpack:"section"`
	JSON    string `msgpack:"json"`
}

// TopicPermissionsRemoval selects permissions of a user in a virtual host: those for one exchange, or All.
type TopicPermissionsRemoval struct {
	User     string `msgpack:"user"`
	VHost    string `msgpack:"vhost"`
	Exchange string `msgpack:"exchange"`
	All      bool   `msgpack:"all"`
}

// Sections of a definitions file.
const (
	SectionUsers            = "users"
	SectionVHosts           = "vhosts"
	SectionPermissions      = "permissions"
	SectionTopicPermissions = "topic_permissions"
	SectionParameters       = "parameters"
	SectionGlobals          = "global_parameters"
	SectionPolicies         = "policies"
	SectionQueues           = "queues"
	SectionExchanges        = "exchanges"
	SectionBindings         = "bindings"
)
