// The cards of a site's page that show and edit its paths, hosts and guards.

import { propose } from './dialog.js';
import { h } from './dom.js';
import { count } from './format.js';
import { address, alert, aside, button, card, link, lock, may, simpleTable, waiting } from './parts.js';
import { addHost, addPath, editAllowList, editLogin, editPath, redirectHost, removeHost, removePath } from './siteedits.js';
import { describeLogin, someOf } from './sitelogin.js';
import { use } from './store.js';

/**
 * Section is a path, or the guards of the whole site. from is "site" or the path that a value is inherited from.
 * @typedef {object} Section
 * @property {string} [route]
 * @property {string} [path]
 * @property {string} [parent]
 * @property {boolean} [plain]
 * @property {boolean} [addressable] whether HOST/PATH selects this route
 * @property {string[]} [overrides]
 * @property {string[]} [hosts] of a route outside the site
 * @property {{from?: string, backends?: string[], redirect?: string, status?: number, files?: string, fallback?: string, pools?: string[]}} target
 * @property {import('./sitelogin.js').Login} login
 * @property {{from?: string, allow?: string[], deny?: string[]}} access
 */

/**
 * Outline is the response of GET /dashboard/site.
 * @typedef {object} Outline
 * @property {string} id
 * @property {number} version
 * @property {boolean} [file]
 * @property {string} url
 * @property {string[]} hosts
 * @property {{id: string, host: string, to: string}[]} old_hosts
 * @property {Section} site
 * @property {Section[]} paths
 * @property {Section[]} other_routes
 * @property {Record<string, string>} overload each pool's overload protection
 * @property {number} [more]
 * @property {boolean} related
 */

/** @param {string} id */
const useOutline = (id) => use(`outline ${id}`, 'site', { id });

/**
 * fileNotice warns if the site with the given ID comes from a file.
 * @param {string} id
 */
export function fileNotice(id) {
  /** @type {Outline | undefined} */
  const site = useOutline(id).answer;
  return site?.file && alert('idle', 'this site comes from a file. The next `lbctl apply` undoes the changes that you make here. `lbctl export --sites` shows the lines for the file.');
}

/**
 * siteSettings shows the settings of the site with the given ID.
 * @param {string} id
 */
export function siteSettings(id) {
  const slot = useOutline(id);
  /** @type {Outline | undefined} */
  const site = slot.answer;
  if (!site) return h('div', { class: 'card' }, waiting(slot));
  return h('div', { class: 'settings', 'data-key': 'settings' }, pathsCard(site), h('div', { class: 'view' }, hostsCard(site), protectionCard(site)));
}

/**
 * @param {string} text
 * @param {string} about
 * @param {() => void} onclick
 */
const rowButton = (text, about, onclick) => may() && button(text, onclick, { about, class: 'quiet' });

/**
 * marked shows a value, and its origin if it is inherited.
 * @param {string | undefined} from
 * @param {unknown[]} value
 */
function marked(from, ...value) {
  if (!from) return h('div', {}, value);
  return h('div', { class: 'inherited' }, value, ' ', h('span', { class: 'origin' }, `from ${from}`));
}

/** @param {Section['target']} target */
function targetOf({ backends, redirect, status, files, fallback, pools }) {
  if (files) return [`Files in ${files}`, fallback && `, or else ${fallback}`];
  if (backends) return someOf(backends);
  if (redirect) return `→ ${redirect}`;
  return pools?.map((id, i) => [i > 0 && ', ', link('pool', id)]) ?? `Status ${status}`;
}

/** @param {Section['access']} access */
const addressesOf = ({ allow, deny }) => [allow && someOf(allow), deny && `not ${someOf(deny)}`].filter(Boolean).join(', ');

/** @param {Section} path */
function guardsOf({ login, access }) {
  const users = describeLogin(login);
  const addresses = addressesOf(access);
  if (!users && !addresses) return login.public ? marked(login.from, 'No login') : h('span', { class: 'sub' }, 'Public');
  return [users && marked(login.from, lock(), users), addresses && marked(access.from, access.allow && lock(), addresses)];
}

/**
 * otherRouteRow shows a route that serves the site's hosts but does not belong to the site.
 * @param {Section} route
 */
function otherRouteRow(route) {
  const hosts = route.hosts ? someOf(route.hosts) : 'all hosts';
  return [
    [h('strong', {}, link('route', route.route, route.path)), h('span', { class: 'sub' }, `separate route for ${hosts}`, !route.plain && ', with conditions')],
    targetOf(route.target),
    guardsOf(route),
    h('a', { class: 'open', href: address('route', route.route), 'aria-label': `Open route ${route.route}` }, 'Open route'),
  ];
}

/** @param {Outline} site */
function pathsCard(site) {
  const rows = site.paths.map((path) => {
    const name = path.path ?? '';
    return [
      [h('strong', {}, link('route', path.route, name)), !path.plain && h('span', { class: 'sub' }, 'with conditions')],
      path.target.from ? h('span', { class: 'origin' }, `same as ${path.target.from}`) : targetOf(path.target),
      guardsOf(path),
      site.related && path.addressable && [path.parent && rowButton('Remove', name, () => removePath(site, path)), path.plain && rowButton('Edit', name, () => editPath(site, path))],
    ];
  });
  return card('Paths', may() && site.related && aside(button('Add path', () => addPath(site))),
    simpleTable('Paths', ['Path', 'Goes to', 'Access', '#'], [...rows, ...site.other_routes.map(otherRouteRow)]),
    site.more && h('div', { class: 'foot' }, link('route', '', `${count(site.more)} more`)));
}

/**
 * @param {string} key
 * @param {unknown} text
 * @param {unknown[]} buttons
 */
const item = (key, text, ...buttons) => h('li', { 'data-key': key }, h('span', { class: 'grow' }, text), h('span', { class: 'actions' }, buttons));

/** @param {Outline} site */
function hostsCard(site) {
  const several = site.hosts.length > 1;
  /** @param {string} host */
  const own = (host) => item(host, [host, several && host === site.hosts[0] && [' ', h('span', { class: 'origin' }, 'main')]],
    several && [rowButton('Redirect', host, () => redirectHost(site, host)), rowButton('Remove', host, () => removeHost(site, host))]);
  /** @param {Outline['old_hosts'][number]} old */
  const old = ({ id, host }) => item(id, [link('site', host), ' ', h('span', { class: 'origin' }, 'redirects here')], rowButton('Remove', host, () => removeSite(host, id, location.hash)));
  return card('Hosts', may() && aside(button('Redirect old domain', () => redirectHost(site), { class: 'quiet' }), button('Add host', () => addHost(site))),
    h('ul', { class: 'list' }, site.hosts.map(own), site.old_hosts.map(old)));
}

/** @param {Outline} site */
function protectionCard(site) {
  /**
   * @param {string} title
   * @param {string} value
   * @param {string} otherwise
   */
  const setting = (title, value, otherwise) => [h('span', { class: 'term' }, title), h('span', {}, value || otherwise)];
  return card('Protection', null, h('ul', { class: 'list' },
    item('login', setting('Login', describeLogin(site.site.login), 'None'), rowButton('Edit', 'login', () => editLogin(site))),
    item('allow', setting('Allow list', addressesOf(site.site.access), 'Everyone'), rowButton('Edit', 'allow list', () => editAllowList(site))),
    overloadChoice(site)));
}

const overloadModes = [
  { value: 'cookie', name: 'Cookie check', action: 'Check cookies', outcome: 'to the cookie check',
    text: 'While pages are slow, browsers without a cookie get one and reload. Most crawlers do not come back.' },
  { value: 'on', name: 'Cookie check and limit', action: 'Check and limit', outcome: 'to the cookie check and the limit',
    text: 'In addition to the cookie check, it limits the requests to overloaded backends and serves established visitors first.' },
  { value: 'off', name: 'Off', action: 'Turn off', outcome: 'to off', text: 'All requests reach the backends, even while those are overloaded.' },
];

/**
 * overloadChoice sets the overload protection of all pools of a site. If they differ, it offers every mode.
 * @param {Outline} site
 */
function overloadChoice({ overload }) {
  const pools = Object.keys(overload);
  if (pools.length === 0) return null;
  const current = overloadModes.find((mode) => pools.every((id) => (overload[id] || 'off') === mode.value));
  const buttons = overloadModes.filter((mode) => mode !== current).map((mode) => rowButton(mode.action, 'under overload', () => propose({
    title: `Set overload protection ${mode.outcome}?`, text: mode.text,
    action: mode.action, done: `Set overload protection ${mode.outcome}`, undo: true,
    request: { what: 'txn', body: { ops: pools.map((id) => ({ op: 'patch', kind: 'pool', id, value: { overload_protection: mode.value } })) } },
  })));
  return item('overload', [h('span', { class: 'term' }, 'Overload protection'), current?.name ?? 'Differs between paths'], ...buttons);
}

/**
 * removeSite removes a site, and then shows the view with the given address.
 * @param {string} host
 * @param {string} id
 * @param {string} [next]
 */
export function removeSite(host, id, next = address('site', '')) {
  propose({
    title: `Remove site ${host}?`, text: 'You can undo this from the history.', action: 'Remove', danger: true, done: `Removed site ${host}`, undo: true,
    request: { what: 'deleteSite', values: { site: id } }, after: () => (location.hash = next),
  });
}
