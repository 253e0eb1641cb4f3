// The queues of MQTT, which are known by their names (docs/design/mqtt.md).

/** @typedef {{name: string, type?: string}} Queue */

/** @param {Queue} q */
const isTable = (q) => q.name === 'amq.mqtt.retained' || q.name === 'amq.mqtt.sessions';

/**
 * No user may read, purge or delete such a queue.
 * @param {Queue} q
 */
export const isBrokersOwn = (q) => isTable(q) || q.name.startsWith('amq.mqtt.qos0.');

/**
 * Such a queue waits for one device, which may be away.
 * @param {Queue} q
 */
export const isOfSession = (q) => /^mqtt-subscription-(?!\$share\/).*qos[01]$/.test(q.name);

/**
 * The length of a stream or a table is no backlog.
 * @param {Queue} q
 */
export const keepsAll = (q) => q.type === 'stream' || isTable(q);
