// The list of sites and a site's page. Besides the stored sites, the node derives sites from other frontends and from the hosts of routes.

import { beginMaintenance, endMaintenance } from './actions.js';
import { addSite, editSite } from './addsite.js';
import { ask } from './api.js';
import { busiest } from './busiest.js';
import { charts } from './chart.js';
import { h } from './dom.js';
import { scopeOf } from './failures.js';
import { add } from './form.js';
import { capital, count, plural } from './format.js';
import { grid } from './grid.js';
import { hasErrors, linkedRemark, protectionOf, stateOf, usable } from './kinds.js';
import { learnName } from './names.js';
import { attempt } from './notices.js';
import { crumbs, problem } from './objects.js';
import { aside, bar, button, card, command, download, link, may, outside, waiting, withCode, without } from './parts.js';
import { cover, figures, picture } from './path.js';
import { deployButton, poolRollouts } from './rollouts.js';
import { fileNotice, removeSite, siteSettings } from './sitesettings.js';
import { data, use } from './store.js';

const maxTiles = 8;
const addButton = (style) => may() && button('Add a site', addSite, style);

export const sites = (host) => (host ? site(host) : [bar('Sites', null, addButton({ class: 'primary' })), h('div', { class: 'card fill' }, grid('site'))]);

// useSites returns the first sites, starting with those that need attention, and then the busiest.
export const useSites = () => use('sites', 'rows', { kind: 'site', sort: 'attention', limit: maxTiles });

// siteTiles shows the first sites on the overview.
export function siteTiles() {
  const part = useSites().answer;
  const tile = (r) => h('li', { 'data-key': r.id }, h('div', { class: `box ${r.tone === 'ok' ? '' : 'troubled'} tone-${r.tone}` },
    h('span', { class: 'title' }, h('span', { class: `dot ${r.tone}` }), h('strong', {}, cover('site', r.id, r.name ?? r.id)), r.url && h('span', { class: `badge ${r.url.startsWith('https:') ? 'ok' : 'idle'}` }, r.url.split(':')[0].toUpperCase())),
    figures('site', r),
    h('span', { class: 'sub facts' }, r.number > 0 && h('span', {}, usable(r), ` ${r.number === 1 ? 'backend' : 'backends'}`), r.detail && `→ ${r.detail}`, protectionOf(r)),
    r.why && h('span', { class: `why ${r.tone}` }, hasErrors(r) ? linkedRemark('site', r) : capital(r.why))));
  return part?.total > 0 && card(part.total > maxTiles ? 'Busiest sites' : 'Sites', aside(link('site', '', part.total > maxTiles ? `All ${count(part.total)} sites` : 'All sites'), addButton()), h('ul', { class: 'tiles' }, part.rows.map(tile)));
}

export const usePath = (kind, id) => use(`path ${kind} ${id}`, 'path', { kind, id });

function site(host) {
  const slot = usePath('site', host);
  const path = slot.answer;
  if (!path) return [bar(crumbs('site', host)), h('div', { class: 'card' }, waiting(slot))];
  const { row: r, frontend, exposed, deploy_pool: pool } = path;
  const { ready, checks } = setup(exposed && useStatus(frontend.id), r);
  if (frontend) learnName('frontend', frontend);
  return [
    bar(crumbs('site', r.name ?? r.id), [stateOf(r), protectionOf(r), r.text && h('span', { class: 'sub' }, `also ${r.text}`)],
      pool && deployButton(pool),
      may() && maintenanceButton(path),
      may([]) && !(may() && path.new_route?.site) && button('Add route', () => addRoute(path)),
      exposed && may() && button('Remove', () => removeSite(r.id, frontend.id), { class: 'danger' }),
      exposed && may() && button('Edit', () => editSite(frontend.id), { class: 'primary' })),
    r.why && problem('site', r),
    exposed && fileNotice(frontend.id),
    !ready && checks,
    card('Path of a request', [without(path.missing), frontend && aside(h('span', { class: 'wrap' }, link('frontend', frontend.id, exposed ? 'All settings' : `Frontend ${frontend.id}`), !exposed && frontend.note && `: ${frontend.note}`))], picture(path)),
    exposed && siteSettings(frontend.id),
    pool && poolRollouts(pool),
    charts('site', r.id, scopeOf('site', r)),
    busiest(r.id),
    ready && checks,
    r.url && card('Try it', null, tryIt(path)),
  ];
}

// addRoute opens the form for a route that serves a site.
function addRoute({ row: r, new_route: draft }) {
  if (!draft) return add('route', r.id === '*' ? {} : { match: { host: r.id } });
  return add('route', draft, `This route serves all hosts of the site: ${r.text ? `${r.id}, ${r.text}` : r.id}.`);
}

// maintenanceButton switches the maintenance of a site's frontend. It also ends maintenance that was started on the site's routes.
function maintenanceButton({ row: r, frontend, own_frontend: own, routes }) {
  const end = (kind, ids) => button('End maintenance', () => endMaintenance(kind, ids));
  if (own && frontend.state === 'maintenance') return end('frontend', [frontend.id]);
  const closed = routes.filter((route) => route.state === 'maintenance' && r.routes?.includes(route.id)).map((route) => route.id);
  if (closed.length > 0) return end('route', closed);
  return own && button('Start maintenance', () => beginMaintenance('frontend', [frontend.id]));
}

// tryIt shows a site's URL, and a command that works before the site's name is in DNS.
export function tryIt({ row: r, command: curl, local_issuer: issuer }) {
  const root = () => attempt(async () => download('lbnode-root.pem', new Blob([(await ask('root', { id: issuer })).certificate])));
  return h('div', { class: 'body' },
    h('p', {}, 'Open ', outside(r.url, r.url), r.id === '*' ? ', or run:' : '. If the name does not resolve to a node yet, run:'),
    command(curl),
    issuer && h('p', { class: 'buttons sub' }, 'The certificate comes from the cluster’s own CA. Clients must trust its root certificate.', button('Download root certificate', root)));
}

const checkTones = { ok: 'ok', pending: 'accent', warning: 'warn', failed: 'bad' };
const checkNames = { dns: 'DNS' };
let readyHost = '';

// useStatus returns the checks of a site. They query DNS, so they are repeated only every 30 seconds once the site is ready.
function useStatus(host) {
  const status = use(`setup ${host}`, 'siteStatus', { host }, readyHost === host ? `${data.status.changed} ${Math.floor(Date.now() / 30_000)}` : undefined).answer;
  readyHost = status?.ready ? host : '';
  return status;
}

// setup returns the card that shows what a site still needs before it can serve requests. Once it works, a failing backend is an incident, which the picture shows.
function setup(status, r) {
  const works = r.usable > 0 || r.requests > (r.failed ?? 0);
  const checks = status?.checks?.filter((c) => !(works && c.kind === 'backend' && ['failed', 'pending'].includes(c.state))) ?? [];
  const left = checks.filter((c) => c.state !== 'ok');
  const ready = left.every((c) => c.state === 'warning');
  const shown = left.length > 0 && card(ready ? 'Still to do' : 'Setting up', aside(`${checks.length - left.length} of ${plural(checks.length, 'check')} passed`),
    h('ul', { class: 'list', 'aria-live': 'polite' }, left.slice(0, 8).map((c) => h('li', {}, h('span', { class: `state ${checkTones[c.state]}` }, c.state),
      h('span', { class: 'grow' }, `${checkNames[c.kind] ?? capital(c.kind)} ${c.subject}`, h('span', { class: 'sub' }, withCode(capital(c.message))))))));
  return { ready, checks: shown };
}
