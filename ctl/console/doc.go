// Package console is the web console, which every node serves beside its HTTP API at http://host:15672/.
//
// The page is in the folder static: ES modules, custom elements and style sheets, which browsers run without a build step. Start with
// screens.js, which lists all screens, and lib/view.js, which has their common code. All figures come from the HTTP API, with the rights of
// the signed-in user; the server sorts, filters and paginates. lib/dom.js renders, lib/parts.js has the components of the screens, and
// style/tokens.css defines the spacings, sizes and colours.
package console
