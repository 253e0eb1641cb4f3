// JSON that users wrote: reading it without changing its numbers, and showing any of its values as text.

/** A whole number that a double cannot hold. It calculates like its nearest double, and is written with its own digits. */
class Exact extends Number {
  /** @param {string} digits */
  constructor(digits) {
    super(digits);
    this.digits = digits;
  }

  toString() { return this.digits; }

  toJSON() { return /** @type {any} */ (JSON).rawJSON(this.digits); }
}

/**
 * JSON.parse, but large whole numbers keep their digits where the browser can do that.
 * @param {string} text
 * @returns {any}
 */
export function parse(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  /** @type {(key: string, value: unknown, context?: {source?: string}) => unknown} */
  const keepDigits = (_, value, context) =>
    (typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source ?? '') ? new Exact(context?.source ?? '') : value);
  return JSON.parse(text, keepDigits);
}

/**
 * Any value as text. String() and templates will not do: they throw on a table that has the key "toString".
 * @param {unknown} value
 * @returns {string}
 */
export const asText = (value) => (typeof value === 'object' ? JSON.stringify(value) : String(value));

/**
 * @param {unknown} value
 * @returns {value is Record<string, any>}
 */
export const isTable = (value) => typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

const deepest = 64;

/**
 * Indents JSON. Its numbers keep their digits, and its keys their order and their repeats. Any other text stays as it is.
 * @param {string} text
 * @returns {string}
 */
export function indented(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => '\n' + '  '.repeat(Math.min(depth, deepest));
  return text.replace(/"(?:[^"\\]|\\.)*"|\[\s*\]|\{\s*\}|[[\]{},:]|\s+/g, (token) => {
    switch (token) {
      case '[': case '{':
        depth++;
        return token + line();
      case ']': case '}':
        depth--;
        return line() + token;
      case ',': return token + line();
      case ':': return ': ';
      default: return token[0] === '"' ? JSON.stringify(JSON.parse(token)) : token.replace(/\s/g, '');
    }
  });
}

/**
 * Writes out the characters that would change the order in which others are shown.
 * @param {string} text
 * @returns {string}
 */
export const inOrder = (text) => text.replace(/\p{Bidi_Control}/gu, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'));
