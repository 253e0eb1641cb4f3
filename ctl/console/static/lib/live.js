// What the page shows, kept up to date: one stream of server-sent events for all that its parts ask for.
//
// A part asks for paths of the API, each with the seconds between two looks. The node sends an answer again when it has changed. If the
// stream ends, the page comes back with what it knows, to the same node or to another one behind the same address, and is sent the rest.

import * as api from './api.js';
import { parse } from './json.js';

const doubt = 12_000; // ms after which the page warns; the node says something every 5 s, unless an answer takes longer
const silence = 40_000; // ms after which the stream is given up
const longestPause = 5000; // ms before the next try

const parts = new Set(); // {asks: Map of path → seconds, heard(fresh), lost(error)}
let known = new Map(); // path → {tag, status, answer}
let stop = new AbortController();
let planned = false;

// answerTo is the last answer to a path: {status, answer}; undefined: there is none yet.
export const answerTo = (path) => known.get(path);

// follow begins to ask for what a part needs, or changes it.
export function follow(part) {
  parts.add(part);
  renew();
}

// leave ends that.
export function leave(part) {
  parts.delete(part);
  renew();
}

// renew has all answers looked at now.
export function renew() {
  if (planned) return;
  planned = true;
  queueMicrotask(() => { planned = false; run(); });
}

document.addEventListener('visibilitychange', renew); // browsers open few connections to a node: pages that nobody sees need none
api.onSignedOut(() => { known = new Map(); renew(); }); // the next user must not see these answers
api.onNewToken(renew); // the node ends a stream when the token with which it began expires

async function run() {
  stop.abort();
  const mine = stop = new AbortController();
  for (let pause = 250; !mine.signal.aborted && !document.hidden && api.isSignedIn() && parts.size > 0; pause = Math.min(2 * pause, longestPause)) {
    const asks = new Map();
    for (const part of parts) {
      for (const [path, seconds] of part.asks) asks.set(path, Math.min(seconds, asks.get(path) ?? Infinity));
    }
    if (asks.size === 0) return;
    known = new Map([...known].filter(([path]) => asks.has(path)));
    try {
      await listen([...asks], mine.signal, () => { pause = 250; });
    } catch (error) {
      if (mine.signal.aborted) return;
      if (error.status === undefined) console.error(error);
      for (const part of parts) part.lost(error);
    }
    await new Promise((next) => setTimeout(next, pause));
  }
}

// listen reads one stream to its end.
async function listen(asks, signal, alive) {
  const query = new URLSearchParams([...asks.map(([path]) => ['get', path]), ...asks.map(([, seconds]) => ['every', seconds])]);
  const tags = asks.map(([path]) => known.get(path)?.tag ?? '');
  const quiet = new AbortController(); // the node has gone without a word
  const reader = (await api.stream(`live?${query}`, { signal: AbortSignal.any([signal, quiet.signal]), headers: { 'Last-Event-ID': tags.join('.') } })).getReader();
  let text = '';
  for (;;) {
    const timer = setTimeout(() => quiet.abort(api.refusal(0, 'The node does not answer.')), silence);
    let doubted = false;
    const warning = setTimeout(() => {
      doubted = true;
      for (const part of parts) part.lost(api.refusal(0, 'The node does not answer.'));
    }, doubt);
    let piece;
    try {
      piece = await reader.read();
    } catch (error) {
      throw signal.aborted ? error : api.refusal(0, 'The node does not answer.');
    } finally {
      clearTimeout(timer);
      clearTimeout(warning);
    }
    if (piece.done) throw api.refusal(0, 'The node does not answer.');
    alive();
    const events = (text + piece.value).split('\n\n');
    text = events.pop();
    take(events, asks);
    if (doubted) for (const part of parts) part.heard(new Set(), true);
  }
}

function take(events, asks) {
  const fresh = new Set();
  let complete = false;
  for (const event of events) {
    const fields = Object.fromEntries(event.split('\n').map((line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 1).trim()]));
    if (fields.event === 'complete') complete = true;
    else if (fields.data) {
      const { get, status, answer } = parse(fields.data);
      if (api.proxyMayRenew(status, answer)) { // a stream keeps the token with which it began
        renew();
        continue;
      }
      const [path] = asks[get];
      known.set(path, { tag: fields.id.split('.')[get], status, answer });
      fresh.add(path);
    }
  }
  if (fresh.size > 0 || complete) for (const part of parts) part.heard(fresh, complete);
}
