// The admin API client. URLs are relative to the page, which may be served under a path prefix by another server.

// All endpoints that the page uses, as METHOD PATH?PARAMETERS. A test checks them against the OpenAPI document. {kinds} stands for
// the collection path of any kind of object.
const endpoints = {
  whoami: 'GET /whoami',
  providers: 'GET /dashboard/providers',
  login: 'POST /dashboard/login',
  session: 'POST /dashboard/session',
  openapi: 'GET /openapi.json',
  status: 'GET /dashboard/status',
  rows: 'GET /dashboard/rows?kind&q&state&pool&sort&fold&except&offset&limit',
  chart: 'GET /dashboard/chart?kind&id&hour&days',
  events: 'GET /events?limit',
  standing: 'GET /dashboard/object?kind&id',
  path: 'GET /dashboard/path?kind&id',
  site: 'GET /dashboard/site?id&all',
  names: 'GET /dashboard/names?of',
  defaults: 'GET /dashboard/defaults',
  preview: 'POST /dashboard/preview?of&id&force',
  manifest: 'POST /dashboard/manifest',
  hash: 'POST /dashboard/hash',
  mint: 'POST /dashboard/mint',
  import: 'POST /dashboard/import',
  exportYAML: 'GET /dashboard/export',
  get: 'GET /{kinds}/{id}',
  create: 'POST /{kinds}',
  patch: 'PATCH /{kinds}/{id}',
  remove: 'DELETE /{kinds}/{id}?force',
  txn: 'POST /txn?confirm_within',
  expose: 'POST /expose?dry_run&force',
  getSite: 'GET /sites/{site}',
  createSite: 'POST /sites/{site}?dry_run&force',
  patchSite: 'PATCH /sites/{site}?force',
  deleteSite: 'DELETE /sites/{site}?dry_run',
  siteStatus: 'GET /expose/{host}',
  top: 'GET /top?host',
  blocks: 'GET /blocks?limit',
  block: 'POST /blocks?force',
  root: 'GET /issuers/{id}/root',
  settings: 'GET /settings',
  patchSettings: 'PATCH /settings',
  renew: 'POST /certificates/{id}/renew',
  rotate: 'POST /tokens/{id}/rotate',
  move: 'POST /vips/{id}/move',
  drainNode: 'POST /nodes/{id}/drain',
  undrainNode: 'POST /nodes/{id}/undrain',
  leaveNode: 'POST /nodes/{id}/leave',
  upgradeNode: 'POST /nodes/{id}/upgrade',
  removeNode: 'DELETE /nodes/{id}?force',
  transfer: 'POST /cluster/transfer-leader',
  invitations: 'GET /cluster/invitations',
  invite: 'POST /cluster/invitations',
  revokeInvitation: 'DELETE /cluster/invitations/{id}',
  testNotifier: 'POST /notifiers/{id}/test',
  keys: 'GET /cluster/keys',
  installKey: 'POST /cluster/keys',
  useKey: 'POST /cluster/keys/{id}/use',
  removeKey: 'DELETE /cluster/keys/{id}',
  importRecordings: 'POST /recordings/import',
  forecast: 'GET /meeting-forecast',
  endMeeting: 'DELETE /meetings/{id}?frontend',
  endMeetings: 'DELETE /meetings?frontend&backend',
  retryCallback: 'POST /callbacks/{id}/retry',
  dropCallback: 'DELETE /callbacks/{id}',
  export: 'GET /apply',
  apply: 'POST /apply?dry_run&prune&confirm_within',
  confirm: 'POST /apply/confirm?index',
  snapshot: 'GET /snapshot',
  restore: 'PUT /snapshot?dry_run&force&other_cluster&keep',
  schedule: 'GET /snapshot/schedule',
  change: 'GET /history/{index}',
  diff: 'GET /history/diff?from&to',
  rollback: 'POST /history/{index}/rollback?force',
  explain: 'GET /explain?method&url&header&client_ip&node',
  watch: 'GET /watch?from&types',
  requests: 'GET /requests?node&route&stream&frontend&pool&backend&host&path&client&status&outcome&result&min_duration&request_id&trace_id&since&until&limit',
  tail: 'GET /requests/tail?node&route&stream&frontend&pool&backend&host&path&client&status&outcome&result&min_duration&request_id&trace_id',
  pauseRollout: 'POST /rollouts/{id}/pause',
  resumeRollout: 'POST /rollouts/{id}/resume',
  promoteRollout: 'POST /rollouts/{id}/promote',
  abortRollout: 'POST /rollouts/{id}/abort',
};

const root = new URL('../', document.baseURI);
const readTimeout = 10_000;
const writeTimeout = 120_000; // longer than the API's own time limit
const fileTimeout = 1_200_000; // enough for the largest backup on a slow link
const silence = 45_000; // timeout of event streams; the server sends a heartbeat every 15 s

// The token is stored only for the lifetime of the tab and is sent only in the Authorization header.
const slot = 'lbnode-token';
export const token = {
  get: () => sessionStorage.getItem(slot) ?? '',
  set: (text) => (text ? sessionStorage.setItem(slot, text) : sessionStorage.removeItem(slot)),
};

// Failure is an error response, or a request that got no response (status 0).
export class Failure extends Error {
  constructor(status, problem) {
    const parts = [problem.detail || problem.title || `a proxy in front of this node responded with ${status}`];
    for (const e of problem.errors ?? []) if (!parts[0].includes(e.message)) parts.push(`${e.pointer} ${e.message}`.trim());
    super(parts.join('; '));
    this.status = status;
    this.errors = problem.errors ?? [];
    this.code = problem.code ?? '';
    this.unknown = problem.outcome === 'unknown' || status === 0 || (status >= 500 && !problem.outcome); // an intermediate proxy cannot know the outcome
  }
}

async function send(name, values, options) {
  const [method, target] = endpoints[name].split(' ');
  const [path, known = ''] = target.split('?');
  const rest = { ...values };
  const filled = path.replace(/\{(\w+)\}/g, (_, key) => {
    const value = encodeURIComponent(rest[key]);
    delete rest[key];
    return value;
  });
  const url = new URL(filled.slice(1), root);
  for (const [key, value] of Object.entries(rest)) {
    if (!known.split('&').includes(key)) throw new Error(`${name} does not accept ${key}`);
    for (const one of [value].flat()) if (one) url.searchParams.append(key, one);
  }
  const headers = new Headers(options.headers);
  if (token.get()) headers.set('Authorization', `Bearer ${token.get()}`);
  let response;
  try {
    response = await fetch(url, { method, headers, body: options.body, signal: options.signal, credentials: 'omit', cache: 'no-store' });
  } catch {
    throw new Failure(0, { detail: 'this node is not responding' });
  }
  if (response.ok) return response;
  let problem = {};
  try {
    problem = await response.json();
  } catch {
    // The response came from an intermediate proxy and is not JSON.
  }
  throw new Failure(response.status, problem);
}

// warningsOf parses the Warning headers of a successful write, which have the form: 299 lbnode "text".
const warningsOf = (headers) => [...(headers.get('Warning') ?? '').matchAll(/299 lbnode "((?:[^"\\]|\\.)*)"/g)].map(([, text]) => text.replace(/\\(.)/g, '$1'));

// call sends a request. what names the endpoint, and values fill its path and query; empty values are omitted. key is the
// Idempotency-Key. If file is set, the response is returned as a Blob.
export async function call({ what, values = {}, body, key, note, ifMatch, file }) {
  const headers = {};
  const upload = body instanceof Blob;
  if (key) headers['Idempotency-Key'] = key;
  if (note) headers['X-Change-Note'] = String.fromCharCode(...new TextEncoder().encode(note)); // header values must be byte strings
  if (ifMatch) headers['If-Match'] = `"${ifMatch}"`;
  if (body) headers['Content-Type'] = upload ? 'application/vnd.lbnode.backup' : 'application/json';
  const timeout = upload || file ? fileTimeout : endpoints[what].startsWith('GET') ? readTimeout : writeTimeout;
  const response = await send(what, values, { headers, body: upload ? body : JSON.stringify(body), signal: AbortSignal.timeout(timeout) });
  try {
    const answer = file ? await response.blob() : JSON.parse((await response.text()) || 'null');
    return { answer, warnings: warningsOf(response.headers) };
  } catch {
    throw new Failure(0, { detail: 'the response was cut off' });
  }
}

export const ask = async (what, values, body) => (await call({ what, values, body })).answer;

// dryRun returns the request that previews the given one, or null if it has no preview.
export function dryRun({ what, values = {}, body, ifMatch }) {
  if (['apply', 'restore', 'expose', 'createSite', 'deleteSite'].includes(what)) return { what, body, ifMatch, values: { ...values, dry_run: true } };
  if (!['create', 'patch', 'remove', 'txn', 'patchSettings', 'patchSite', 'block'].includes(what)) return null;
  return { what: 'preview', body, ifMatch, values: { of: endpoints[what].split('?')[0].replace('{kinds}', values.kinds), id: values.id ?? values.site, force: values.force } };
}

// newKey returns a random idempotency key. crypto.randomUUID is unavailable on pages served over plain HTTP.
export function newKey() {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (b) => b.toString(16).padStart(2, '0')).join('');
}

// events calls tell for each server-sent event of an endpoint, until the stream closes or fails. It parses the stream itself because
// EventSource cannot send a token.
export async function events(what, values, signal, tell) {
  const silent = new AbortController();
  let timer;
  const alive = () => {
    clearTimeout(timer);
    timer = setTimeout(() => silent.abort(), silence);
  };
  alive();
  try {
    const response = await send(what, values, { signal: AbortSignal.any([signal, silent.signal]) });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      alive();
      const blocks = (text + value).split('\n\n');
      text = blocks.pop();
      for (const block of blocks) {
        const event = { name: '', id: null, data: null };
        for (const line of block.split('\n')) {
          if (line.startsWith('event: ')) event.name = line.slice(7);
          else if (line.startsWith('id: ')) event.id = Number(line.slice(4));
          else if (line.startsWith('data: ')) event.data = JSON.parse(line.slice(6));
        }
        tell(event);
      }
    }
  } finally {
    clearTimeout(timer);
  }
}
