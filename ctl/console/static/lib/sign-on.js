// Single sign-on at an OAuth 2 provider. The node talks to the provider, and the page keeps the state and the tokens.

import * as api from './api.js';

const ARRIVAL = 'warren.arrival';
const BEGUN = 'warren.sign-on.begun';
const SESSION = 'warren.sign-on';
const home = new URL('../', import.meta.url).href;
const retryPause = 5000; // ms after a renewal that got no answer
const sleep = 15_000; // ms without a timer after which the page counts as having slept
const shortLife = 60; // seconds of a token whose provider does not say how long it lasts

/** @typedef {{id: string, label: string, oauth_provider_url: string, oauth_initiated_logon_type: string}} Provider */

/** @param {string} key */
const read = (key) => JSON.parse(sessionStorage.getItem(key) ?? 'null');
/** @type {(key: string, value: object) => void} */
const write = (key, value) => sessionStorage.setItem(key, JSON.stringify(value));

/** @param {string} key */
function take(key) {
  const value = read(key);
  sessionStorage.removeItem(key);
  return value;
}

/** @type {(name: string, body: object) => Promise<any>} */
const step = (name, body) => api.post(`auth/sign-on/${name}`, { ...body, home }, { anonymous: true });

// ways returns the providers that the node offers, whether it also takes a password, and whether a proxy adds a token.
export async function ways() {
  const settings = await api.get('auth', { anonymous: true });
  const providers = Object.values(settings.oauth_resource_servers ?? {});
  return { providers, password: !settings.oauth_disable_basic_auth, proxy: !!settings.warren_token_added };
}

// begin leaves the page for the provider.
/** @param {Provider} provider */
export async function begin(provider) {
  if (provider.oauth_initiated_logon_type === 'idp_initiated') return location.assign(provider.oauth_provider_url);
  const { url, state, verifier } = await step('begin', { resource: provider.id });
  write(BEGUN, { resource: provider.id, state, verifier, screen: location.hash });
  location.assign(url);
}

export const hasArrived = () => read(ARRIVAL) !== null;

// finish signs in with what the browser has brought from a provider, and returns who that is; undefined: it has brought nothing.
export async function finish() {
  const arrival = take(ARRIVAL);
  if (!arrival) return undefined;
  sessionStorage.removeItem(SESSION);
  if (arrival.token) return api.signInWithToken(arrival.token);
  const begun = take(BEGUN);
  const { code, state, error, error_description: why } = arrival.answer;
  if (!begun || begun.state !== state) throw api.refusal(400, 'This sign-in was not begun in this tab. Sign in again.');
  if (error) throw api.refusal(400, `The provider refuses the sign-in: ${why ?? error}`);
  const tokens = await step('tokens', { resource: begun.resource, code, verifier: begun.verifier });
  const user = await api.signInWithToken(tokens.access_token);
  keep({ resource: begun.resource }, tokens);
  history.replaceState(null, '', home + begun.screen);
  return user;
}

/**
 * @param {{resource: string, id_token?: string}} session
 * @param {{refresh_token?: string, id_token?: string, expires_in?: number}} tokens
 */
function keep(session, { refresh_token, id_token = session.id_token, expires_in = shortLife }) {
  write(SESSION, { resource: session.resource, refresh_token, id_token, due: Date.now() + expires_in * 1000 / 2 });
}

/** @type {Promise<unknown> | undefined} */
let renewing;

// renew gets a new token when half of the present one's life is over.
function renew() {
  const session = read(SESSION);
  if (renewing || !session?.refresh_token || Date.now() < session.due) return renewing;
  const goesOn = () => read(SESSION)?.refresh_token === session.refresh_token; // the user may sign out meanwhile
  renewing = step('tokens', { resource: session.resource, refresh_token: session.refresh_token }).then(
    (tokens) => goesOn() && (keep(session, tokens), api.replaceToken(tokens.access_token)),
    (error) => goesOn() && write(SESSION, error.status === 400 ? { ...session, refresh_token: undefined } : { ...session, due: Date.now() + retryPause }),
  ).finally(() => { renewing = undefined; });
  return renewing;
}

// Requests wait for a renewal only after the page has slept, since its token may have expired meanwhile.
let awake = 0;
setInterval(() => { if (!renew()) awake = Date.now(); }, 500);
api.beforeRequests(() => Date.now() - awake > sleep && renew());
api.onSignedOut(() => sessionStorage.removeItem(SESSION));

// signOut also ends the session at the provider, so that the next person at this browser is asked who they are.
export async function signOut() {
  const session = read(SESSION);
  api.signOut();
  if (!session) return;
  const { url } = await step('end', { resource: session.resource, refresh_token: session.refresh_token, id_token: session.id_token });
  if (url) location.assign(url);
}
