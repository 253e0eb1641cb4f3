// Sends COUNT messages to QUEUE at ADDRESS and receives them. Half way it waits for a line, with deliveries unsettled.
import assert from 'node:assert';
import { createRequire } from 'node:module';
import process from 'node:process';

const rhea = createRequire(import.meta.url)('rhea');
const [host, port] = process.argv[2].split(':');
const queue = `/queues/${process.argv[3]}`;
const count = Number(process.argv[4]);
const broker = rhea.connect({ host, port, username: 'guest', password: 'guest', reconnect: false });
const sender = broker.open_sender(queue);
const receiver = broker.open_receiver({ source: queue, autoaccept: false, credit_window: 10 });
const deliveries = [];
let [sent, accepted, allowed] = [0, 0, count / 2];
process.exitCode = 1;

function proceed() {
  while (sent < allowed && sender.sendable()) sender.send({ body: sent++, durable: true });
  if (accepted < count || deliveries.length < count) return;
  for (const delivery of deliveries) delivery.accept();
  process.exitCode = 0;
  broker.close();
}

sender.on('sendable', proceed);
sender.on('accepted', () => {
  if (++accepted === count / 2) process.stdout.write('half\n');
  proceed();
});
receiver.on('message', ({ message, delivery }) => {
  assert.equal(message.body, deliveries.length);
  deliveries.push(delivery);
  proceed();
});
process.stdin.once('data', () => {
  allowed = count;
  proceed();
});
