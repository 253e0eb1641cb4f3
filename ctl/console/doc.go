// Package console is the web console, which every node serves beside its HTTP API at http://host:15672/.
//
// The page is in the folder static: ES modules, custom elements and style sheets, which browsers run as they are. Start with screens.js, the
// list of all screens, and lib/view.js, what they have in common. All figures come from the HTTP API, with the rights of the user who is
// signed in; the server sorts, filters and cuts into pages. lib/dom.js draws, lib/parts.js has the parts that screens are made of, and
// style/tokens.css the spaces, sizes and colours that everything uses.
package console
