// The messages that left a queue without a consumer, or found no queue.

import { count } from '../lib/format.js';
import { facts, inside, panel, status } from '../lib/parts.js';

const reasons = [
  ['expired', 'Expired'], ['maxlen', 'Pushed out by a limit'], ['rejected', 'Rejected'], ['delivery_limit', 'Delivered too often'],
  ['purged', 'Purged'], ['refused', 'Not let in'], ['dead_lettered', 'Of these, dead-lettered'],
];

// Dead letters that reached no queue: mostly a mistake.
const losses = [
  ['dead_letter_cycle', 'Dropped in a cycle'], ['dead_letter_exchange_missing', 'Dropped: no such exchange'],
  ['dead_letter_unroutable', 'Dropped: no queue is bound'], ['dead_letter_refused', 'Dropped: the target refused them'],
  ['dead_letter_abandoned', 'Dropped: the exchange was unset'], ['dead_letter_malformed', 'Dropped: bad headers'],
];

/** @param {Record<string, number>} counts messages_discarded of the queue */
export const discards = (counts = {}) => Object.values(counts).some((n) => n > 0) &&
  panel('Rejected, expired and dropped messages', { about: 'Counted since the queue last started or changed its node' }, inside(facts([
    ...reasons.map(([key, text]) => [text, counts[key] > 0 && count(counts[key])]),
    ...losses.map(([key, text]) => [text, counts[key] > 0 && status('warn', count(counts[key]))]),
  ])));

/** @param {Record<string, number>} stats message_stats of the exchange */
export const unroutable = ({ drop_unroutable: dropped = 0, return_unroutable: returned = 0 } = {}) => dropped + returned > 0 &&
  panel('Routed to no queue', {}, inside(facts([
    ['Dropped', dropped > 0 && status('warn', count(dropped))], ['Returned to the publisher', returned > 0 && count(returned)],
  ])));
