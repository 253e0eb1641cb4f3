// Figures as people read them.

const whole = new Intl.NumberFormat('en-GB', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en-GB', { maximumSignificantDigits: 3 });
const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' });
const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });

export const count = (n) => whole.format(n ?? 0);

// known is a figure that the API leaves out while a queue's master does not answer.
export const known = (n, format = count) => (n === undefined || n === null ? '?' : format(n));

// compact is a number in at most five characters, for axes and narrow columns.
export function compact(n) {
  for (const [unit, size] of [['G', 1e9], ['M', 1e6], ['k', 1e3]]) {
    if (Math.abs(n) >= size * 10 || (size > 1e3 && Math.abs(n) >= size)) return short.format(n / size) + unit;
  }
  return n !== 0 && Math.abs(n) < 10 && !Number.isInteger(n) ? n.toFixed(1) : whole.format(n);
}

export function rate(n) {
  if (!n) return '0/s';
  return (n < 10 ? n.toFixed(1) : whole.format(n)) + '/s';
}

export function bytes(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let i = 0;
  for (n ??= 0; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return (i === 0 || n >= 100 ? whole.format(n) : short.format(n)) + '\u00a0' + units[i];
}

// duration is a time in its two largest units.
export function duration(seconds) {
  const parts = [];
  let rest = Math.max(0, Math.round(seconds));
  for (const [unit, size] of [['d', 86400], ['h', 3600], ['min', 60], ['s', 1]]) {
    const n = Math.floor(rest / size);
    rest -= n * size;
    if (n > 0 || (parts.length === 0 && unit === 's')) parts.push(n + '\u00a0' + unit);
    else if (parts.length > 0) break;
  }
  return parts.slice(0, 2).join(' ');
}

export const time = (ms) => clock.format(ms);
export const date = (ms) => day.format(ms);

// plural('queue', 2) is "2 queues".
export function plural(word, n, many = word + 's') {
  return `${count(n)}\u00a0${n === 1 ? word : many}`;
}

// shortNode leaves out what the names of all nodes have in common: the part before the @ is enough if it differs.
export function shortNode(name, all) {
  const head = (n) => n.split('@')[0];
  const heads = new Set(all.map(head));
  if (heads.size === all.length) return head(name);
  const hosts = new Set(all.map((n) => n.split('@')[1]));
  return hosts.size === all.length ? name.split('@')[1].split('.')[0] : name;
}

// placed is the name of a queue or another object, with its virtual host unless that is the default one.
export const placed = (name, vhost) => (!vhost || vhost === '/' ? name : `${name} in ${vhost}`);
