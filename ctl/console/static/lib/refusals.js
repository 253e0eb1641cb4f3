// The node's refusals for people. The API keeps RabbitMQ's texts, which contain Erlang terms; the console says them in words.

/** @type {[RegExp, string][]} applied in this order */
const wordings = [
  [/^Validation failed\s+/, ''],
  [/^vhost_not_found$/, 'The virtual host does not exist. It may have been deleted.'],
  [/^Not Found$/, 'It does not exist. It may have been deleted.'],
  [/^(?:not_json|failed_to_parse_json)$/, 'This is not valid JSON.'],
  [/^tags_not_present$/, 'The tags are missing.'],
  [/^User not authorised to access virtual host$/, 'This virtual host is not shown to you, because you have no permissions in it.'],
  [/^Not monitor user$/, 'You lack the tag monitoring. An administrator can add it.'],
  [/^Not (administrator|policymaker)(?: user)?$/, 'You lack the tag $1. An administrator can add it.'],
  [/invalid message: \{unacceptable_type_in_header,"(\w+)",\w+\}/, 'The header $1 must be a list of routing keys, such as ["orders"].'],
  [/\{leftover_string,".*"\}|no_integer/, 'it must be a whole number of milliseconds'],
  [/\{invalid_stream_offset_arg,\{\w+,(.*)\}\}/, '$1 is no offset of a stream'],
  [/^invalid arg '([^']+)' for queue '.*' in vhost '.*' of queue type rabbit_(\w+?)_queue$/s, '$1 does not apply to a $2 queue'],
  [/^invalid arg '([^']+)' for queue '.*' in vhost '.*?': /s, '$1: '],
  [/\{value_zero,(-?\d+)\}/g, 'it must be more than $1'],
  [/\{value_negative,(-?\d+)\}/g, 'it must not be negative, as $1 is'],
  [/\{(?:value_too_large|max_value_exceeded),(\d+)\}/g, '$1 is too large'],
  [/"expected integer, got \w+"/g, 'it must be a whole number'],
  [/routing_key_but_no_dlx_defined/g, 'it needs a dead letter exchange'],
  [/\{unacceptable_type,(?:longstr|binary)\}/g, 'it must not be a text'],
  [/\{unacceptable_type,(?:long|signedint|short|byte|double|float)\}/g, 'it must not be a number of this kind'],
  [/\{unacceptable_type,(\w+)\}/g, 'it must not be of the type $1'],
  [/ not a valid URI: \{(\{.*\}),".*"\}/g, ' is not a valid address: $1'],
  [/\{unable_to_parse_uri,no_scheme\}|\{unexpected_uri_scheme,"[^"]*"\}/g, 'it must begin with amqp:// or amqps://'],
  [/\{unable_to_parse_uri,"(.*)"\}/g, '$1'],
  [/\{key_missing,(\w+)\}/g, '$1 is missing'],
  [/(?:Error: )?\{"([^"]*)",\s*(\d+)\}/g, '$1, at position $2'],
  [/\{<<"(.*?)">>,\s*([^{}]*)\}/g, '$1: $2'],
  [/<<"(.*?)">>/g, '“$1”'],
  [/<<>>/g, '“”'],
  [/^\[(.*)\](?= are not recognised| duplicate keys|$)/s, '$1'],
];

/**
 * @param {string} reason as the API gives it
 * @returns {string}
 */
export function inWords(reason) {
  const said = wordings.reduce((text, [term, words]) => text.replace(term, words), reason.trim());
  // What remains of a known form is a single atom, such as invalid_overflow.
  return said.replace(/^(x-[\w-]+: )([a-z]+(?:_[a-z]+)+)$/, (_, key, atom) => key + atom.replaceAll('_', ' '));
}

/**
 * Finds the field of a form that a refusal is about: the one whose key it names, or else the only one whose value it begins with.
 * @param {{message: string, typed?: string}} refusal typed is the text that could not be read, if the page itself refuses
 * @param {Record<string, string>} values of the form
 * @returns {string | undefined} the name of the field
 */
export function fieldOf({ message, typed }, values) {
  const fields = Object.keys(values);
  if (typed !== undefined) return fields.find((name) => values[name] === typed);
  const words = message.split(/[^\w-]+/);
  // A key without a dash is also an English word, so it counts only at the beginning.
  const keys = words.filter((word, i) => word.includes('-') || i === 0);
  const holder = (/** @type {string} */ key) => (values[key] ? key : fields.find((name) => values[name].includes(`"${key}"`)));
  const named = keys.map(holder).find(Boolean) ?? keys.find((key) => fields.includes(key));
  const value = /^["'“]?(.+?)["'”]? is not a (?:valid|regular)/.exec(message)?.[1];
  const holding = fields.filter((name) => values[name] === value && !['name', 'vhost', 'priority'].includes(name));
  return named ?? (holding.length === 1 ? holding[0] : undefined);
}
