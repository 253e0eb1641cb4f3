// What the user's permissions hide. A screen that lists objects of virtual hosts asks for `access`, and says so with these parts.

import { chosen } from './choices.js';
import { plural } from './format.js';
import { empty, notice } from './parts.js';

/** @typedef {{listed: string[], unlisted: string[], configurable: string[]}} Access the names of virtual hosts, as the API gives them */

const accessSeconds = 10;
const mostNamed = 5;

/** What a screen asks for. */
export const access = ['access', accessSeconds];

/** What the page of a queue or an exchange asks for: whether the user may configure, write and read it. @param {string} at its path */
export const permissionsFor = (at) => ['access/' + at, accessSeconds];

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
