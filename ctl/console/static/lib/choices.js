// What the user has chosen for all screens: a virtual host, the time range of charts, and the columns of lists.

const prefix = 'warren.choice.';

/** @type {Record<string, string | undefined>} */
let ofAddress = {};

/**
 * Sets what the present address chooses for its own screen.
 * @param {Record<string, string | undefined>} choices
 */
export function override(choices) {
  ofAddress = choices;
}

/**
 * @param {string} name
 * @returns {string | null} null if nothing was chosen
 */
export const chosen = (name) => ofAddress[name] ?? sessionStorage.getItem(prefix + name);

/**
 * Remembers a choice for as long as the tab is open.
 * @param {string} name
 * @param {string} value
 */
export const remember = (name, value) => sessionStorage.setItem(prefix + name, value);

/** Leaves nothing for the next user of the tab. */
export function forgetChoices() {
  for (const key of Object.keys(sessionStorage)) {
    if (key.startsWith(prefix)) sessionStorage.removeItem(key);
  }
}

/** The ranges of charts by their seconds: their names, and the seconds between two samples. @type {Record<string, [string, number]>} */
export const ranges = { 60: ['Last minute', 5], 600: ['10 minutes', 5], 3600: ['Hour', 60], 28800: ['8 hours', 300], 86400: ['Day', 300] };

/** The chosen range, in seconds. */
export function range() {
  const age = chosen('range') ?? '';
  return Object.hasOwn(ranges, age) ? { age: Number(age), step: ranges[age][1] } : { age: 600, step: 5 };
}

/**
 * The parameters that ask the API for samples over the chosen range.
 * @param {string[]} classes such as lengths and msg_rates
 */
export const sampled = (...classes) =>
  Object.fromEntries(classes.flatMap((name) => [[`${name}_age`, range().age], [`${name}_incr`, range().step]]));

/** The parameter that keeps a list or a total to the chosen virtual host. */
export const narrowed = () => ({ warren_vhost: chosen('vhost') });

/** Words for the chosen virtual host, with a space in front; nothing if all are shown. */
export const inVHost = () => (chosen('vhost') ? ` in the virtual host ${chosen('vhost')}` : '');
