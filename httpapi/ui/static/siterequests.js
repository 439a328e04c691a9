// Translates the forms of a site's page to requests for /sites/{site}.
//
// Hosts and users are added and removed by name, so concurrent edits combine. A request that replaces a value has the version of the
// site that the user saw.

import { Failure, ask } from './api.js';
import { words } from './parts.js';
import { filesPatch, incomplete } from './siteform.js';
import { leavesNoLogin, loginChanges, newLogin, replacesMethod } from './sitelogin.js';

/** @typedef {import('./siteform.js').Form} Form */
/** @typedef {import('./sitesettings.js').Outline} Outline */
/** @typedef {import('./sitesettings.js').Section} Section */

/**
 * Patch is a merge patch for a route or a frontend.
 * @typedef {object} Patch
 * @property {import('./sitelogin.js').AuthPatch | null} [auth]
 * @property {{allow: string[], deny?: string[]} | null} [access]
 * @property {{root: string, fallback: string, prefix?: string}} [files]
 * @property {{host: string}} [redirect]
 * @property {string[]} [overrides]
 */

/**
 * @typedef {object} SiteInput
 * @property {string[]} [backends]
 * @property {string} [redirect]
 * @property {string} [main_host]
 * @property {string[]} [aliases]
 * @property {string[]} [remove_aliases]
 * @property {boolean} [https]
 * @property {boolean} [agree_tos]
 * @property {Patch} [frontend]
 * @property {Patch} [route]
 */

/**
 * @typedef {object} SiteRequest
 * @property {'createSite' | 'patchSite' | 'deleteSite'} what
 * @property {{site: string}} values
 * @property {SiteInput} [body]
 * @property {number} [ifMatch]
 * @property {SiteRequest[]} [first] the requests to send before this one
 */

// A patch applies to a path's effective login. This one keeps the inherited methods from being copied.
const withoutLogin = { basic: null, keys: null, jwt: null, forward: null, login: null, preflight: null, trusted_clients: null, none: null };

/**
 * @param {string} id
 * @returns {Promise<Outline>}
 */
export const readOutline = (id) => ask('site', { id, all: true });

/**
 * @param {string} site the site's ID, which a path may follow
 * @param {SiteInput} body
 * @param {number} [ifMatch]
 * @returns {SiteRequest}
 */
const patch = (site, body, ifMatch) => ({ what: 'patchSite', values: { site }, body, ifMatch });

/**
 * @param {Outline} site
 * @param {string} host
 * @param {boolean} agreed whether the user accepts the CA's terms of service
 */
export function addHostRequest(site, host, agreed) {
  if (site.hosts.includes(host)) throw incomplete(`${host} already belongs to this site`);
  return patch(site.id, { aliases: [host], agree_tos: agreed });
}

/**
 * withoutHost returns the main host and the origin that a site has without a host. The requests in first move the old domains that lead
 * to that host.
 * @param {Outline} site
 * @param {string} lost
 */
function withoutHost(site, lost) {
  const main = site.hosts.find((host) => host !== lost);
  if (!main) throw incomplete(`${lost} is the site’s only host; add the new host first`);
  const url = new URL(site.url);
  url.hostname = main.replace('*', 'www');
  const first = site.old_hosts.filter((old) => old.to === lost).map((old) => patch(old.id, { route: { redirect: { host: url.host } } }));
  return { main, origin: url.origin, first };
}

/**
 * @param {Outline} site
 * @param {string} host
 * @returns {SiteRequest}
 */
export function removeHostRequest(site, host) {
  const { main, first } = withoutHost(site, host);
  return { ...patch(site.id, { remove_aliases: [host], main_host: host === site.hosts[0] ? main : undefined }), first };
}

/**
 * checkUnused rejects the host of a site, because a redirect would take an alias away from that site.
 * @param {string} host
 */
async function checkUnused(host) {
  /** @type {{name: string} | undefined} */
  const other = await ask('getSite', { site: host }).catch((e) => {
    if (!(e instanceof Failure && e.status === 404)) throw e;
  });
  if (other) throw incomplete(`${host} belongs to the site ${other.name}; remove it there, or remove that site first`);
}

/**
 * @param {Outline} site
 * @param {string} host
 * @param {boolean} agreed
 * @returns {Promise<SiteRequest>}
 */
export async function redirectHostRequest(site, host, agreed) {
  const { origin, first } = withoutHost(site, host);
  /** @type {SiteInput} */
  const body = { redirect: origin, agree_tos: agreed };
  if (!site.hosts.includes(host)) {
    await checkUnused(host);
    body.https = origin.startsWith('https:');
  }
  return { what: 'createSite', values: { site: host }, body, first };
}

/**
 * endsLogin reports whether the form removes the last login method of the whole site.
 * @param {Outline} site
 * @param {Form} form
 */
export function endsLogin({ site: { login } }, form) {
  return Boolean(login.users || login.company) && leavesNoLogin(form, login);
}

/**
 * @param {Outline} site
 * @param {Form} form
 */
export async function loginRequest(site, form) {
  const auth = await loginChanges(form, site.site.login);
  if (endsLogin(site, form)) return patch(site.id, { frontend: { auth: null } }, site.version);
  return patch(site.id, { frontend: { auth } }, replacesMethod(auth) ? site.version : undefined);
}

/**
 * @param {Outline} site
 * @param {Form} form
 */
export function allowListRequest(site, form) {
  if (!form.differs('allow')) return patch(site.id, {});
  return patch(site.id, { frontend: { access: { allow: words(form.values.allow) } } }, site.version);
}

/**
 * ownLogin returns a section's login, unless it is inherited.
 * @param {Section} section
 */
export const ownLogin = ({ login }) => (login.from ? {} : login);

/**
 * parentOf returns the section that a new path would inherit from.
 * @param {Outline} site
 * @param {string} path
 */
export const parentOf = (site, path) => site.paths.findLast((p) => p.plain && path.startsWith(`${p.path?.replace(/\/$/, '')}/`)) ?? site.site;

/**
 * targetInput returns the input that gives a path the form's backends, files or redirect.
 * @param {Form} form
 * @returns {SiteInput}
 */
function targetInput(form) {
  const backends = words(form.values.backends);
  const redirect = form.values.redirect.trim();
  switch (form.values.target) {
    case 'backends':
      if (backends.length === 0) throw incomplete('enter at least one backend, such as 10.0.1.15:8080');
      return { backends };
    case 'redirect':
      if (!redirect) throw incomplete('enter a path or a URL to redirect to');
      return { redirect };
    case 'files': // an inherited prefix belongs to the parent's directory
      return { route: { files: { ...filesPatch(form), prefix: form.differs('target') ? '' : undefined } } };
    default:
      return {};
  }
}

/**
 * chosenLogin returns the login that replaces a path's previous one, or undefined if the path inherits its login.
 * @param {Form} form
 */
async function chosenLogin(form) {
  if (form.values.login === 'inherit') return undefined;
  if (form.values.login === 'public') return { none: true };
  if (leavesNoLogin(form, {})) throw incomplete('enter a user name, or choose a company login');
  return newLogin(form);
}

/**
 * @param {Outline} site
 * @param {string} path
 * @param {Form} form
 * @returns {Promise<SiteRequest>}
 */
export async function addPathRequest(site, path, form) {
  if (site.paths.some((p) => p.path === path)) throw incomplete(`the path already exists; edit ${path} instead`);
  const body = targetInput(form);
  const allow = words(form.values.allow);
  // The path's own list replaces the inherited one, so it repeats the denied addresses.
  const access = allow.length > 0 ? { allow, deny: parentOf(site, path).access.deny } : undefined;
  body.route = { ...body.route, auth: await chosenLogin(form), access };
  return { what: 'createSite', values: { site: site.id + path }, body, ifMatch: access && site.version };
}

/**
 * pathAuth returns the patch for a path's login: undefined to keep it, or null to inherit it again.
 * @param {Section} path
 * @param {Form} form
 */
async function pathAuth(path, form) {
  if (form.differs('login')) {
    const auth = await chosenLogin(form);
    return auth ? { ...withoutLogin, ...auth } : null;
  }
  if (form.values.login !== 'own') return undefined;
  if (leavesNoLogin(form, path.login)) throw incomplete('add another user, or choose another login');
  return loginChanges(form, path.login);
}

/**
 * pathAccess is like pathAuth, for the allow list. The denied addresses stay.
 * @param {Section} path
 * @param {Form} form
 */
function pathAccess({ access: { from, deny } }, form) {
  if (!form.differs('allow')) return undefined;
  const allow = words(form.values.allow);
  const hasOwnDeny = !from && deny !== undefined;
  return allow.length > 0 || hasOwnDeny ? { allow, deny } : null;
}

/**
 * @param {Outline} site as the user saw it
 * @param {Section} path
 * @param {Form} form
 */
export async function editPathRequest(site, path, form) {
  const changesTarget = ['target', 'backends', 'redirect', 'files', 'fallback'].some((name) => form.differs(name));
  const body = changesTarget ? targetInput(form) : {};
  /** @type {Patch} */
  const route = { ...body.route, auth: await pathAuth(path, form), access: pathAccess(path, form) };
  const inherited = form.differs('target') && form.values.target === 'inherit' ? ['target'] : [];
  for (const guard of /** @type {const} */ (['auth', 'access'])) {
    if (route[guard] !== null || !path.parent) continue;
    delete route[guard]; // null would select the site's guard instead of the parent's
    inherited.push(guard);
  }
  if (inherited.length > 0) route.overrides = (path.overrides ?? []).filter((name) => !inherited.includes(name));
  const replaces = changesTarget || form.differs('login') || form.differs('allow') || replacesMethod(route.auth);
  const combines = !replaces && await keepsLoginOrigin(site, path);
  return patch(site.id + path.path, { ...body, route }, combines ? undefined : site.version);
}

/**
 * keepsLoginOrigin reports whether a path still gets its login from where the user saw it. Adding a user to a login that has become
 * inherited would copy the parent's users.
 * @param {Outline} site
 * @param {Section} path
 */
async function keepsLoginOrigin(site, path) {
  const current = (await readOutline(site.id)).paths.find((p) => p.route === path.route);
  return current?.addressable && current.login.from === path.login.from;
}

/**
 * @param {Outline} site
 * @param {Section} path
 * @returns {SiteRequest}
 */
export const removePathRequest = (site, path) => ({ what: 'deleteSite', values: { site: site.id + path.path }, ifMatch: site.version });
