// The HTTP API of the node that served the page.

import { parse } from './json.js';
import { inWords } from './refusals.js';

const STORE = 'warren.login';
const ENDS = 'warren.login.ends';
const BY_PROXY = 'by proxy';
const proxyPause = 1000; // ms before a second try; a proxy may see a token's end a little later than the node
const base = new URL('api/', document.baseURI.split('#')[0]);
const signedOut = new EventTarget();

let login = sessionStorage.getItem(STORE); // a name and a password in base64, "Bearer TOKEN", or BY_PROXY
let prepare = () => undefined;

// Refusal is an answer other than success, or none at all (status 0).
class Refusal extends Error {
  constructor(status, reason) {
    super(reason);
    this.status = status;
  }
}

// path`queues/${vhost}/${name}` escapes what is put into a path.
export const path = (strings, ...values) => String.raw({ raw: strings }, ...values.map(segment));

// Browsers resolve . and .. in a path however they are escaped, so a request about such a name would go to something else.
function segment(name) {
  if (name === '.' || name === '..') throw new Refusal(400, `A browser cannot reach something that is called “${name}”. Use rabbitmqctl.`);
  return encodeURIComponent(name);
}

// headerText is a text as a header carries it: its bytes in UTF-8.
export const headerText = (text) => String.fromCharCode(...new TextEncoder().encode(text));

export const query = (values) => {
  const given = Object.entries(values).filter(([, v]) => v !== undefined && v !== null && v !== '' && v !== false);
  return given.length > 0 ? '?' + new URLSearchParams(given) : '';
};

export const isSignedIn = () => login !== null;
export const onSignedOut = (f, options) => signedOut.addEventListener('out', f, options);
export const onNewToken = (f) => signedOut.addEventListener('token', f);
export const usesToken = () => !!login?.startsWith('Bearer ');
export const usesPassword = () => !usesToken() && login !== BY_PROXY;

// beforeRequests names what each request waits for.
export const beforeRequests = (f) => { prepare = f; };

// signIn and signInWithToken try a login, and return who that is.
export const signIn = (name, password) => enter(btoa(headerText(`${name}:${password}`)));
export const signInWithToken = (token) => enter(`Bearer ${token}`);
// signInByProxy relies on a proxy that adds a token to every request.
export const signInByProxy = () => enter(BY_PROXY);

export function replaceToken(token) {
  login = `Bearer ${token}`;
  sessionStorage.setItem(STORE, login);
  signedOut.dispatchEvent(new Event('token'));
}

async function enter(given) {
  login = given;
  const user = await get('whoami');
  sessionStorage.setItem(STORE, login);
  sessionStorage.setItem(ENDS, Date.now() + user.login_session_timeout * 60_000);
  return user;
}

export function signOut(reason) {
  login = null;
  sessionStorage.removeItem(STORE);
  sessionStorage.removeItem(ENDS);
  signedOut.dispatchEvent(new CustomEvent('out', { detail: reason }));
}

// The clock is read again and again, since one long timer stands still while the machine sleeps.
setInterval(() => Date.now() > (sessionStorage.getItem(ENDS) ?? Infinity) && signOut('Your session has expired. Sign in again.'), 1000);

export const refusal = (status, reason) => new Refusal(status, reason);

// ask sends a request, and returns the text of its answer. Cookies go along for a proxy that signs people in. X-Requested-With tells
// the node not to make the browser ask for a password.
async function ask(method, where, options) {
  const text = await (await send(method, where, options)).text();
  return text === '' ? null : parse(text);
}

async function send(method, where, options = {}, repeated = false) {
  const { body, signal, headers, anonymous, accept = '' } = options;
  if (!anonymous) await prepare();
  const proof = anonymous || login === BY_PROXY ? {} : { Authorization: usesToken() ? login : `Basic ${login}` };
  // With this header, the node refuses a change whose losses the header does not name.
  const consent = method === 'GET' ? {} : { 'Warren-Accept': accept };
  let answer;
  try {
    answer = await fetch(new URL(where, base), {
      method, signal, credentials: 'same-origin', redirect: 'manual', cache: 'no-store',
      headers: { 'X-Requested-With': 'warren-console', ...proof, ...consent, ...(body === undefined ? {} : { 'Content-Type': 'application/json' }), ...headers },
      body: body === undefined || body instanceof Blob ? body : JSON.stringify(body),
    });
  } catch (error) {
    if (error.name === 'AbortError') throw error;
    throw new Refusal(0, 'The node does not answer.');
  }
  if (answer.ok) return answer;
  const text = await answer.text();
  let said;
  try {
    said = JSON.parse(text);
  } catch { /* a proxy may answer in its own way */ }
  if (answer.type === 'opaqueredirect' || [401, 403].includes(answer.status) && !said?.error) {
    const reason = 'A proxy in front of the console has turned the request away. Reload the page to sign in there again.';
    if (login !== null) signOut(reason);
    throw new Refusal(401, reason);
  }
  if (!repeated && proxyMayRenew(answer.status, said)) {
    await new Promise((next) => setTimeout(next, proxyPause));
    if (login === BY_PROXY) return send(method, where, options, true);
  }
  throw refused(answer.status, said);
}

const refusesLogin = (status, said) => status === 401 && said?.error !== 'not_authorised';

// proxyMayRenew says whether the node has refused a token that a proxy has added. The next request may get a fresh one.
export const proxyMayRenew = (status, said) => login === BY_PROXY && refusesLogin(status, said);

// refused is the error for an answer that is no success. Who cannot log in any more is signed out; who lacks a right is not.
export function refused(status, said) {
  if (refusesLogin(status, said) && login !== null) signOut('The node no longer accepts your sign-in, as after a change of your password or your user. Sign in again.');
  const refusal = new Refusal(status, inWords(String(said?.reason ?? said?.error ?? `The node answered with the status ${status}.`)));
  if (status === 401 && said?.detail) refusal.message = `Access refused: ${said.detail}.`; // the detail names the missing right
  if (status === 409 && said?.error === 'unaccepted_loss') refusal.effects = said.effects;
  return refusal;
}

// stream returns an answer that does not end, as a stream of texts.
export const stream = async (where, options) => (await send('GET', where, options)).body.pipeThrough(new TextDecoderStream());

export const get = (where, options) => ask('GET', where, options);
export const put = (where, body, options) => ask('PUT', where, { body, ...options });
export const post = (where, body, options) => ask('POST', where, { body, ...options });
export const remove = (where, options) => ask('DELETE', where, options);

// whatIf asks for the effects of a request, and changes nothing. A dialog's preview can return its answer.
export const whatIf = (method, where, body) => post('what-if/change', { method, path: where, body });

// create and change are PUTs that the node refuses if the object exists already, or no longer. A plain PUT would replace it, or bring it back.
export const create = (where, body, options) => put(where, body, { ...options, headers: { 'If-None-Match': '*' } });
export const change = (where, body, options) => put(where, body, { ...options, headers: { 'If-Match': '*' } });

// save writes a form that holds a whole object. seen is that object as the user saw it, or undefined for a new one. If somebody else has
// changed the object since, their change is not overwritten.
export async function save(where, body, seen, options) {
  if (!seen) return create(where, body, options);
  await requireUnchanged(where, seen);
  return change(where, body, options);
}

// removeSeen removes an object unless somebody else has changed it since the user saw it.
export async function removeSeen(where, seen, options) {
  await requireUnchanged(where, seen);
  return remove(where, options);
}

async function requireUnchanged(where, seen) {
  const now = await get(where).catch((error) => {
    throw error.status === 404 ? new Refusal(412, 'It no longer exists. Nothing was changed.') : error;
  });
  if (![now].flat().some((one) => JSON.stringify(one) === JSON.stringify(seen))) {
    throw new Refusal(412, 'Somebody has changed it since this form was opened, so nothing was saved. Cancel, and open the form again.');
  }
}

// may says whether a user's tags include what another tag, or one of a list of tags, allows.
export const may = (user, tag) => user.tags.some((t) => [tag].flat().includes(t) || t === 'administrator');
