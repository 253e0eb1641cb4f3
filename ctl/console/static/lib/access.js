// What the user's permissions hide. A screen that lists objects of virtual hosts asks for `access`, and says so with these parts.

import { chosen } from './choices.js';
import { plural } from './format.js';
import { answerTo } from './live.js';
import { empty, notice } from './parts.js';

/** @typedef {{listed: string[], unlisted: string[], configurable: string[]}} Access the names of virtual hosts, as the API gives them */

const accessSeconds = 10;
const mostNamed = 5;

/** What a screen asks for. */
export const access = ['access', accessSeconds];

/** What the page of a queue or an exchange asks for: whether the user may configure, write and read it. @param {string} at its path */
export const permissionsFor = (at) => ['access/' + at, accessSeconds];

/** The page's frame asks for these names. */
export const vhostNames = 'vhosts?columns=name';

/**
 * The last answer to a path. A node before 0.9 does not tell permissions. Nothing is hidden then, and the node refuses what is not permitted.
 * @param {string} path
 */
export function answerOrAssumption(path) {
  const got = answerTo(path);
  if (got?.status !== 404 || path.split('/')[0] !== 'access') return got;
  if (path !== 'access') return { status: 200, answer: { configure: true, write: true, read: true, publish: true } };
  const vhosts = answerTo(vhostNames);
  if (vhosts?.status !== 200) return vhosts;
  const names = vhosts.answer.map((/** @type {{name: string}} */ vhost) => vhost.name);
  return { status: 200, answer: { listed: names, unlisted: [], configurable: names } };
}

/** The hidden virtual hosts that the sidebar's choice includes. @param {Access} seen */
const hiddenOf = (seen) => seen.unlisted.filter((name) => !chosen('vhost') || name === chosen('vhost'));

/** @param {string[]} hidden */
function reason(hidden) {
  if (hidden.length === 0) return 'You have no permissions in any virtual host. An administrator can give you some.';
  const which = hidden.length > mostNamed ? plural('virtual host', hidden.length) : `the virtual host${hidden.length > 1 ? 's' : ''} ${hidden.join(', ')}`;
  return `You have no permissions in ${which}. An administrator can give you some.`;
}

/**
 * What stands in the place of an empty list if the permissions may be why it is empty; false otherwise.
 * @param {Access} seen
 * @param {string} things such as "Queues"
 */
export const notShown = (seen, things) => (hiddenOf(seen).length > 0 || seen.listed.length === 0)
  && empty(`${things}${seen.listed.length > 0 && !chosen('vhost') ? ' of some virtual hosts' : ''} are not shown to you`, reason(hiddenOf(seen)));

/**
 * The notice above a list that has rows, but lacks those of some virtual hosts.
 * @param {Access} seen
 * @param {string} things
 */
export const partlyShown = (seen, things) => hiddenOf(seen).length > 0
  && notice('', `${things} of some virtual hosts are not shown to you. ${reason(hiddenOf(seen))}`);
