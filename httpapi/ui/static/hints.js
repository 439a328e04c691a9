// The sections of the forms. Field hints come from the OpenAPI document. Each section is [title, purpose, top-level field names],
// and the field names default to the title in snake case.

// A section is [title, description, the top-level JSON keys of its fields if they differ from the title].
const sections = [
  ['Match', 'scheme, method, headers, query, priority', 'match priority'],
  ['Health', 'how backends are checked', 'health initial'],
  ['Balancing', 'which backend gets a request', 'algorithm hash split split_by slow_start load_factor backup required_tags'],
  ['Sticky sessions', 'keep a client on its backend', 'sticky'],
  ['Failures', 'retries, ejection, fallback', 'retry outlier fallback on_empty'],
  ['Timeouts and retries', 'how long to wait, how often to try', 'timeouts retries'],
  ['Connections', 'protocol, limits, queue', 'protocol proxy_protocol answers keep_alive max_connections queue request_buffer'],
  ['TLS', 'for https backends'],
  ['Discover', 'find backends in DNS'],
  ['Drain', 'take it out of service', 'admin_state drain'],
  ['Rewrite', 'change path or host for the backend'],
  ['Redirect', 'send the client elsewhere'],
  ['Request headers', 'sent to backends'],
  ['Response headers', 'sent to clients'],
  ['HTTPS', 'redirect from HTTP, HSTS'],
  ['Access', 'allow or deny addresses'],
  ['Auth', 'passwords, API keys, tokens, single sign-on'],
  ['Client auth', 'client certificates'],
  ['Rate limit', 'requests per second'],
  ['Compress', 'gzip responses'],
  ['Mirror', 'copy requests to another pool'],
  ['Error pages', 'your own HTML'],
  ['Maintenance', 'respond with 503 temporarily'],
  ['BigBlueButton', 'for BigBlueButton servers and tenants', 'bbb type'],
  ['DNS', 'for the dns-01 challenge'],
  ['External account', 'if the CA requires one', 'eab'],
  ['Update', 'update an external name server'],
].map(([title, purpose, names = title.toLowerCase().replace(' ', '_')]) => ({ title, purpose, names: names.split(' ') }));

// sectionsOf groups fields into sections, with the most common first.
export function sectionsOf(kind, fields) {
  const place = (s, f) => (kind === 'zone' && f.name === 'answers' ? -1 : s.names.indexOf(f.pointer.split('/')[1])); // unrelated to a pool's "answers" field
  const known = sections.map((s) => ({ ...s, fields: fields.filter((f) => place(s, f) >= 0).sort((a, b) => place(s, a) - place(s, b)) }));
  return [...known, { title: 'Other settings', names: [], fields: fields.filter((f) => !sections.some((s) => place(s, f) >= 0)) }].filter((s) => s.fields.length > 0);
}
