package command

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/info"
	"warren/dataplane/base/network/certhint"
)

// This file implements "warren apply", which sends a file of definitions to a node's HTTP API. It needs a password and no cookie, so that it
// can run in a job of a CI system. The node does the work, and apply_output.go prints the node's report.

// The environment variables of "warren apply". Credentials have no options, because other users can read a command line.
const (
	urlVariable      = "WARREN_URL"
	userVariable     = "WARREN_USER"
	passwordVariable = "WARREN_PASSWORD"
	tokenVariable    = "WARREN_TOKEN"
)

const defaultAPIURL = "http://127.0.0.1:15672"

func applyCommand(env Env) *cli.Command {
	once := func(name, usage string) cli.Flag {
		return &cli.GenericFlag{Name: name, Usage: usage, Value: new(singleValueFlag)}
	}
	return &cli.Command{
		Name: "apply", Usage: "make the cluster match a file of definitions", ArgsUsage: "FILE", HideHelpCommand: true,
		Description: "Creates and updates the file's objects, and alters queues in place. FILE may be - for standard input.\n" +
			"The login is an administrator's: " + userVariable + " and " + passwordVariable + ", or an access token in " + tokenVariable + ".\n" +
			"The exit status is 0 if the cluster matches the file, 2 if a dry run finds differences, and 65 if the file is refused.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "show the differences, and change nothing"},
			&cli.BoolFlag{Name: "prune", Usage: "remove the objects that were applied before and have left the file"},
			&cli.GenericFlag{
				Name: "accept", Usage: "accept the losses `KIND[:NAME],…`; the kinds are drops, deletes, copies, routes and lockout", Value: new(repeatedFlag),
			},
			once("owner", "the file's `NAME`, if several files share a virtual host (default: "+admin.DefaultOwner+")"),
			once("vhost", "the `VHOST` of the objects that name none, as in the export of a single virtual host"),
			once("map-node", "replace the nodes that policies name: `OLD=NEW,…`"),
			once("url", "the `URL` of a node's HTTP API (default: $"+urlVariable+", or "+defaultAPIURL+")"),
			once("cacert", "the `FILE` with the certificates of the authorities that are trusted for https"),
			&cli.DurationFlag{Name: "timeout", Usage: "give up after `DURATION`", Value: 15 * time.Minute},
			&cli.StringFlag{Name: "formatter", Usage: "`FORMAT` of the output: table or json"},
		},
		Action: func(cc *cli.Context) error { return runApply(cc, env) },
	}
}

func runApply(cc *cli.Context, env Env) error {
	query, err := applyQuery(cc)
	if err != nil {
		return &cliUsageError{err.Error()}
	}
	api, err := newApplyAPI(cmp.Or(cc.String("url"), env.Getenv(urlVariable), defaultAPIURL), cc.String("cacert"), env.Getenv)
	if err != nil {
		return &cliUsageError{err.Error()}
	}
	c := &call{env: env, parsedArgs: parsedArgs{args: cc.Args().Slice()}}
	text, err := readDefinitions(c)
	if unreadable, ok := errors.AsType[*exitError](err); ok { // import_definitions has RabbitMQ's status for such a file
		unreadable.status = exitDataErr
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cc.Context, cc.Duration("timeout"))
	defer cancel()
	report, err := api.apply(ctx, query, text)
	if err != nil {
		return err
	}
	if cc.String("formatter") == "json" {
		err = c.printJSON(report)
	} else {
		print(env.Stdout, applyText(report))
	}
	return cmp.Or(err, applyStatus(report, query.Get("accept")))
}

// applyQuery checks the command line, and returns its options as the query of the request.
func applyQuery(cc *cli.Context) (url.Values, error) {
	switch formatter := cc.String("formatter"); {
	case cc.NArg() != 1:
		return nil, errors.New("apply takes one FILE; see warren apply --help")
	case formatter != "" && formatter != "table" && formatter != "json":
		return nil, fmt.Errorf("the formatter %q is not supported; use table or json", formatter)
	case cc.Duration("timeout") <= 0:
		return nil, errors.New("--timeout must be more than 0, such as 10m")
	}
	accepted, err := info.ParseAccepted(strings.Join(*cc.Generic("accept").(*repeatedFlag), ","))
	if err != nil {
		return nil, fmt.Errorf("--accept: %w", err)
	}
	query := url.Values{"dry_run": {strconv.FormatBool(cc.Bool("dry-run"))}, "prune": {strconv.FormatBool(cc.Bool("prune"))}}
	query.Set("accept", accepted.String())
	for option, key := range map[string]string{"owner": "owner", "vhost": "vhost", "map-node": "map_nodes", "url": ""} {
		switch {
		case cc.IsSet(option) && cc.String(option) == "": // a script's unset variable must not select another owner or cluster
			return nil, fmt.Errorf("--%s is empty", option)
		case cc.IsSet(option) && key != "":
			query.Set(key, cc.String(option))
		}
	}
	return query, nil
}

// applyAPI is the HTTP API of a node, with the login for it.
type applyAPI struct {
	base                  string
	user, password, token string
	client                *http.Client
}

// newApplyAPI checks the URL and the login. Its errors do not quote the URL, which may contain a password.
func newApplyAPI(address, authorities string, getenv func(string) string) (*applyAPI, error) {
	base, err := url.Parse(strings.TrimSpace(address))
	switch {
	case strings.Contains(address, "@"):
		return nil, fmt.Errorf("the URL must not contain a login; set %s and %s", userVariable, passwordVariable)
	case err != nil || (base.Scheme != "http" && base.Scheme != "https") || base.Host == "" || base.RawQuery != "" || base.Fragment != "":
		return nil, errors.New("the URL must be that of a node's console, such as https://warren.example.com:15671")
	case authorities != "" && base.Scheme != "https":
		return nil, errors.New("--cacert needs a URL that begins with https://")
	}
	a := &applyAPI{
		base: strings.TrimSuffix(strings.TrimRight(base.String(), "/"), "/api"),
		user: getenv(userVariable), password: getenv(passwordVariable), token: strings.TrimSpace(getenv(tokenVariable)),
	}
	if hasPassword := a.user != "" && a.password != ""; hasPassword == (a.token != "") {
		return nil, fmt.Errorf("set either %s and %s, or %s, to the login of an administrator", userVariable, passwordVariable, tokenVariable)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if authorities != "" {
		text, err := textfile.ReadPEM(authorities)
		if err != nil {
			return nil, fmt.Errorf("--cacert: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--cacert: %s has no certificate", authorities)
		}
	}
	// A redirect is not followed, since it would turn the request into a GET, or send the file's secrets elsewhere.
	a.client = &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return a, nil
}

// apply sends a file, and returns the node's report, also if the node has refused the file.
func (a *applyAPI) apply(ctx context.Context, query url.Values, file []byte) (*admin.ApplyReport, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, a.base+"/api/apply?"+query.Encode(), bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if a.token != "" {
		request.Header.Set("Authorization", "Bearer "+a.token)
	} else {
		request.SetBasicAuth(a.user, a.password)
	}
	defer a.client.CloseIdleConnections()
	response, err := a.client.Do(request)
	if err != nil {
		return nil, a.unanswered(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, a.unanswered(err)
	}
	var answer struct {
		admin.ApplyReport
		Reason string
		Report *admin.ApplyReport
	}
	isJSON := json.Unmarshal(body, &answer) == nil
	switch {
	case isJSON && response.StatusCode == http.StatusOK && answer.Outcome != "":
		return &answer.ApplyReport, nil
	case isJSON && response.StatusCode == http.StatusConflict && answer.Report != nil && answer.Report.Outcome == admin.ApplyRefused:
		return answer.Report, nil
	}
	return nil, a.failure(response, format.Escape(answer.Reason))
}

// unanswered explains a request that has got no complete answer.
func (a *applyAPI) unanswered(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	network, isNetwork := errors.AsType[*net.OpError](err)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || (isNetwork && network.Op == "dial") {
		return errorf(exitUnavailable, "cannot connect to %s, so nothing was changed: %v. Check --url or %s, and for https also --cacert",
			a.base, certhint.Explain(err), urlVariable)
	}
	status := exitUnavailable
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		status = exitTempFail
	}
	return errorf(status, "no answer from %s: %v. If the run has begun, repeating the command finishes it", a.base, err)
}

// failure explains an answer without a report. reason is empty unless the answer comes from a broker.
func (a *applyAPI) failure(response *http.Response, reason string) error {
	switch code := response.StatusCode; {
	case code == http.StatusUnauthorized:
		login := userVariable + " and " + passwordVariable
		if a.token != "" {
			login = tokenVariable
		}
		return errorf(exitNoPerm, "%s has refused the login: %s. Check %s, and that the user has the tag administrator",
			a.base, cmp.Or(reason, response.Status), login)
	case code == http.StatusNotFound || code == http.StatusMethodNotAllowed:
		return errorf(exitUnavailable, "%s does not offer /api/apply, so nothing was changed. The URL must be that of a node of Warren 0.9.0 or later", a.base)
	case reason == "":
		return errorf(exitUnavailable, "%s has answered %s without a report. The URL must be that of a node's console, without a redirect. "+
			"If a proxy has given up waiting, repeating the command finishes the run", a.base, format.Escape(response.Status))
	case code == http.StatusBadRequest || code == http.StatusRequestEntityTooLarge:
		return errorf(exitDataErr, "nothing was changed: %s", reason)
	case code == http.StatusServiceUnavailable:
		return errorf(exitTempFail, "%s", reason)
	}
	return errorf(exitSoftware, "%s", reason)
}
