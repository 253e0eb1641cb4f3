// The AMQP addresses in shovels and upstreams: where they lead, and how a form keeps their passwords out of sight.

import * as api from './api.js';
import { isTable } from './json.js';

/** @param {string} vhost */
export const localAddress = (vhost) => `amqp:///${encodeURIComponent(vhost)}`;

/**
 * The virtual host of this cluster that an address without a host means, or undefined for another broker.
 * @param {string} uri
 * @param {string} implied the virtual host if the address names none
 */
export function localVHost(uri, implied) {
  const local = /^amqps?:\/\/(?:[^/?]*@)?(?:\/([^?]*))?(?:\?|$)/.exec(uri);
  if (!local) return undefined;
  try {
    return local[1] === undefined ? implied : decodeURIComponent(local[1]);
  } catch {
    return local[1]; // it is being typed
  }
}

/** @param {string} vhost */
export const inThisCluster = (vhost) => `this cluster, virtual host ${vhost || '“”'}`;

/**
 * Says where one address or several lead, without passwords and options.
 * @param {string | string[] | undefined} uris
 * @param {string} implied see localVHost
 */
export const whereTo = (uris, implied) => [uris ?? []].flat().map((uri) => {
  const vhost = localVHost(uri, implied);
  return vhost === undefined ? uri.replace(/\/\/([^:/]*):.*@/, '//$1@').replace(/\?.*/, '') : inThisCluster(vhost);
}).join(', ');

const mask = '********';
const passwords = /(?<=^amqps?:\/\/[^:/?]*:)[^/?]+(?=@)|(?<=^amqps?:\/\/.*[?&]password=)[^&]+/g;

/** @param {string} text */
const masked = (text) => text.replace(passwords, mask);

/** The user and the host of an address. @param {string} uri */
const login = (uri) => masked(uri).split(/[/?]/)[2];

/**
 * Changes every text in a JSON value.
 * @param {unknown} value
 * @param {(text: string, key: string) => string} change key is the name of the nearest member
 * @returns {any}
 */
function mapTexts(value, change, key = '') {
  if (typeof value === 'string') return change(value, key);
  if (Array.isArray(value)) return value.map((item) => mapTexts(item, change, key));
  return isTable(value) ? Object.fromEntries(Object.entries(value).map(([name, item]) => [name, mapTexts(item, change, name)])) : value;
}

/** @param {unknown} value a parameter's definition */
export const hidePasswords = (value) => mapTexts(value, masked);

/**
 * Puts back the passwords that hidePasswords has hidden. A password stays with its user and its host, and goes to no other.
 * @param {unknown} value as the form has it
 * @param {unknown} old the definition that the form began with
 */
export function restorePasswords(value, old) {
  /** @type {{text: string, key: string}[]} */
  const known = [];
  mapTexts(old, (text, key) => {
    known.push({ text, key });
    return text;
  });
  return mapTexts(value, (text, key) => {
    if (!text.match(passwords)?.includes(mask)) return text;
    const candidates = known.filter((o) => o.key === key && login(o.text) === login(text));
    const source = candidates.find((o) => masked(o.text) === text) ?? candidates[0];
    const secrets = [...source?.text.matchAll(passwords) ?? []];
    return text.replace(passwords, (typed, at) => {
      if (typed !== mask) return typed;
      const secret = secrets.find((found) => found.input[found.index - 1] === text[at - 1]); // after ":" or after "="
      if (!secret) throw api.refusal(400, `${key}: type the password again, since the user or the host has changed.`);
      return secret[0];
    });
  });
}
