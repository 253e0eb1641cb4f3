// A node that does not run: since when, what waits for it, and how to replace it.

import { h } from '../lib/dom.js';
import { date, duration, time } from '../lib/format.js';
import { command, inside, link, panel, shell } from '../lib/parts.js';
import { finding } from './findings.js';

/** @typedef {import('./findings.js').Finding} Finding */

/**
 * @param {{kind: string, time: string} | undefined} last the newest start or end of the node that is recorded
 * @param {Finding[]} findings
 */
function since(last, findings) {
  if (last?.kind !== 'node_down') {
    return findings.some((f) => f.kind === 'no_majority') ? 'The cluster has not recorded its end. It does so only while it has a majority.' : 'Its end is not recorded yet.';
  }
  const at = Date.parse(last.time);
  return `Since ${date(at)}, ${time(at)}: for ${duration((Date.now() - at) / 1000)}.`;
}

/**
 * @param {{node: {name: string}, last?: {kind: string, time: string}, diagnosis: {node: string, findings: Finding[]}}} data
 * @param {unknown} state what says the node's state in a sentence
 */
export function absence({ node, last, diagnosis }, state) {
  const waiting = diagnosis.findings.filter((f) => f.severity !== 'note' && /^(no_majority|majority_endangered|queues_)/.test(f.kind));
  return [
    state,
    panel('While it is away', { about: [since(last, diagnosis.findings), ' ', link('#/history', 'History')] }, waiting.length > 0
      ? h('ul', { class: 'troubles', 'aria-label': 'What waits' }, waiting.map((f) => finding(f, true)))
      : inside(h('p', { class: 'second small' }, 'No queue waits for it.'))),
    panel('If it does not come back', {}, inside(h('div', { class: 'stack small' },
      h('p', {}, 'To replace it, start a node of the same name with an empty data directory. It joins again, and its mirrors are filled from the others. '
        + 'Messages that only its old disk had are lost then.'),
      h('p', {}, 'To go on without it, remove it from the cluster. That deletes the queues of which it had the only copy.'),
      command(`rabbitmqctl -n ${shell(diagnosis.node)} forget_cluster_node ${shell(node.name)}`)))),
  ];
}
