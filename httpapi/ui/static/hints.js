// The sections of the forms. The hints for single fields are the descriptions in the OpenAPI document.

// A section is [its title, what it is for, the first steps of its fields' pointers if that is not just the title].
const sections = [
  ['Match', 'scheme, method, headers, query, priority', 'match priority'],
  ['Health', 'how backends are checked', 'health initial'],
  ['Balancing', 'which backend gets a request', 'algorithm hash split split_by slow_start load_factor backup required_tags'],
  ['Sticky sessions', 'keep a client on its backend', 'sticky'],
  ['Failures', 'retries, ejection, fallback', 'retry outlier fallback on_empty'],
  ['Timeouts and retries', 'how long to wait, how often to try', 'timeouts retries'],
  ['Connections', 'protocol, limits, queue', 'protocol proxy_protocol answers keep_alive max_connections queue request_buffer'],
  ['TLS', 'towards https backends'],
  ['Discover', 'take backends from the DNS'],
  ['Drain', 'take it out of use', 'admin_state drain'],
  ['Rewrite', 'change path or host for the backend'],
  ['Redirect', 'send the client elsewhere'],
  ['Request headers', 'what backends get'],
  ['Response headers', 'what clients get'],
  ['Access', 'allow or deny addresses'],
  ['Auth', 'passwords, API keys, tokens, single sign-on'],
  ['Client auth', 'certificates of clients'],
  ['Rate limit', 'requests per second'],
  ['Compress', 'answers, with gzip'],
  ['Mirror', 'copy requests to another pool'],
  ['Error pages', 'your own HTML'],
  ['Maintenance', 'answer 503 for a while'],
  ['BigBlueButton', 'only for its servers and tenants', 'bbb type'],
  ['DNS', 'for the challenge dns-01'],
  ['External account', 'where the authority asks for one', 'eab'],
  ['Update', 'tell another name server'],
].map(([title, purpose, names = title.toLowerCase().replace(' ', '_')]) => ({ title, purpose, names: names.split(' ') }));

// sectionsOf sorts fields into sections, the everyday ones first.
export function sectionsOf(kind, fields) {
  const place = (s, f) => (kind === 'zone' && f.name === 'answers' ? -1 : s.names.indexOf(f.pointer.split('/')[1])); // not what a pool calls so
  const known = sections.map((s) => ({ ...s, fields: fields.filter((f) => place(s, f) >= 0).sort((a, b) => place(s, a) - place(s, b)) }));
  return [...known, { title: 'Other settings', names: [], fields: fields.filter((f) => !sections.some((s) => place(s, f) >= 0)) }].filter((s) => s.fields.length > 0);
}
