// The dialogs that change one host, one path or the guards of a site.

import { asciiHost, termsLink } from './addsite.js';
import { propose } from './dialog.js';
import { h } from './dom.js';
import { attempt } from './notices.js';
import { address, alert } from './parts.js';
import { Form, controls, fieldNames, filesControls, incomplete } from './siteform.js';
import { companyValues, describeLogin, loginControls, readProviders } from './sitelogin.js';
import {
  addHostRequest, addPathRequest, allowListRequest, editPathRequest, endsLogin, loginRequest, ownLogin, parentOf, readOutline, redirectHostRequest, removeHostRequest, removePathRequest,
} from './siterequests.js';

/** @typedef {import('./dialog.js').Dialog} Dialog */
/** @typedef {import('./sitesettings.js').Outline} Outline */
/** @typedef {import('./sitesettings.js').Section} Section */
/** @typedef {import('./siterequests.js').SiteRequest} SiteRequest */

/**
 * @typedef {object} Proposal
 * @property {string} title
 * @property {string} action
 * @property {string | (() => string)} done
 * @property {() => SiteRequest | Promise<SiteRequest>} request
 * @property {(dialog: Dialog) => unknown} [editor]
 * @property {string} [text]
 * @property {boolean} [danger]
 * @property {boolean} [filled]
 * @property {() => void} [after]
 */

/**
 * @param {Outline} site
 * @param {Proposal} proposal
 */
function proposeEdit(site, { editor, ...proposal }) {
  /** @param {Dialog} dialog */
  const draw = (dialog) => editor?.({
    ...dialog,
    changed() {
      delete dialog.forced.force; // the override applied only to the previous input
      dialog.changed();
    },
  });
  propose({
    ...proposal,
    small: true,
    undo: (/** @type {{applied: boolean}} */ result) => result.applied,
    names: { ...fieldNames, 'aliases/0': 'the host', 'hosts/0': 'the host', [`hosts/${site.hosts.length}`]: 'the host' },
    messages: { mismatch: 'someone else has changed this site; cancel, and edit it again' },
    editor: editor && draw,
    insist: { in_use: { action: 'Continue anyway', replaces: 'add --force', values: { force: true } } },
  });
}

/**
 * withCurrent reads a site again before it opens a dialog, because the page's version may be older than the user's own last edit.
 * @param {Outline} shown
 * @param {(site: Outline, providers: string[]) => void} open
 */
const withCurrent = (shown, open) => attempt(async () => {
  const [site, providers] = await Promise.all([readOutline(shown.id), readProviders()]);
  if (!document.querySelector('dialog[open]')) open(site, providers); // a double click opens one dialog
});

/**
 * @param {Outline} site
 * @param {string} [route]
 */
function findPath(site, route) {
  const path = site.paths.find((p) => p.route === route && p.addressable);
  if (!path) throw incomplete('the site no longer has this path');
  return path;
}

/**
 * askForHost opens a dialog with one host name. It asks for consent if the host needs a new account with a CA.
 * @param {Outline} site
 * @param {typeof addHostRequest | typeof redirectHostRequest} requestFor
 * @param {{title: string, text: string, action: string, host: string, placeholder: string, done: (host: string) => string}} about
 */
function askForHost(site, requestFor, { host, placeholder, done, ...about }) {
  const form = new Form({ host });
  const typed = () => form.values.host.trim().replace(/^https?:\/\/([^/]+)\/?$/i, '$1');
  let terms = '';
  let agreed = false;
  proposeEdit(site, {
    ...about,
    filled: host !== '',
    done: () => done(typed()),
    after: () => stayOnSite(site, asciiHost(typed())),
    async request() {
      if (!typed()) throw incomplete('enter a host name');
      if (/[/\\?#@]|^[^:]*:\d*$/.test(typed())) throw incomplete('enter a host name without a port or a path');
      return requestFor(await readOutline(site.id), asciiHost(typed()), agreed);
    },
    editor(dialog) {
      terms = dialog.failure?.errors.find((e) => e.pointer === '/agree_tos')?.message ?? terms;
      const onchange = () => {
        agreed = !agreed;
        dialog.changed();
      };
      return [
        form.control(dialog, { name: 'host', title: 'Host', placeholder }),
        terms && h('label', { class: 'option' }, h('input', { type: 'checkbox', checked: agreed, onchange }), h('span', {}, 'I accept the CA’s terms of service'), h('small', { class: 'hint' }, termsLink(terms))),
      ];
    },
  });
}

/**
 * stayOnSite shows the site's page under one of its remaining hosts.
 * @param {Outline} site
 * @param {string} lost
 */
function stayOnSite(site, lost) {
  location.hash = address('site', site.hosts.find((host) => host !== lost));
}

/** @param {Outline} site */
export const addHost = (site) => askForHost(site, addHostRequest, {
  title: 'Add a host', text: 'All paths and logins of the site apply to it.', action: 'Add', host: '', placeholder: `www.${site.hosts[0]}`, done: (host) => `Added ${host}`,
});

/**
 * @param {Outline} site
 * @param {string} [host]
 */
export const redirectHost = (site, host = '') => askForHost(site, redirectHostRequest, {
  title: 'Redirect an old domain', text: 'Its visitors get a permanent redirect to the same path on this site.', action: 'Redirect', host, placeholder: 'old.example.com', done: (old) => `Redirected ${old}`,
});

/**
 * @param {Outline} site
 * @param {string} host
 */
export const removeHost = (site, host) => proposeEdit(site, {
  title: `Remove ${host}?`, text: 'The site stops serving this host. To keep links working, redirect it instead.', action: 'Remove', danger: true, done: `Removed ${host}`,
  request: async () => removeHostRequest(await readOutline(site.id), host),
  after: () => stayOnSite(site, host),
});

/**
 * @param {Outline} shown
 * @param {Section} section
 */
export const removePath = (shown, { route }) => withCurrent(shown, (site) => {
  const path = findPath(site, route);
  proposeEdit(site, {
    title: `Remove ${site.hosts[0]}${path.path}?`, text: path.parent && `Its requests then follow ${path.parent}.`, action: 'Remove', danger: true, done: `Removed ${path.path}`,
    request: () => removePathRequest(site, path),
  });
});

/**
 * formOf returns the form for the current values of a path or of the whole site.
 * @param {Section} section
 */
function formOf(section) {
  const { target, login, access } = section;
  const own = target.from ? {} : target;
  const targetKind = ['backends', 'files', 'redirect'].find((kind) => kind in own) ?? 'other';
  const loginKind = login.public ? 'public' : 'own';
  return new Form({
    path: '',
    target: target.from ? 'inherit' : targetKind,
    backends: own.backends?.join(', ') ?? '',
    redirect: own.redirect ?? '',
    files: own.files ?? '',
    fallback: own.fallback ?? '',
    login: login.from ? 'inherit' : loginKind,
    ...companyValues(ownLogin(section).company),
    user: '',
    password: '',
    allow: access.from ? '' : access.allow?.join(', ') ?? '',
  });
}

/**
 * @param {Dialog} dialog
 * @param {Form} form
 * @param {string} placeholder
 */
const allowControl = (dialog, form, placeholder) => form.control(dialog, { name: 'allow', title: 'Allowed addresses', placeholder, wide: true, hint: 'Such as 192.0.2.0/24, 198.51.100.7' });

/**
 * editLogin changes the company login and the users of the whole site.
 * @param {Outline} shown
 */
export const editLogin = (shown) => withCurrent(shown, (site, providers) => {
  const form = formOf(site.site);
  proposeEdit(site, {
    title: `Login of ${site.hosts[0]}`, action: 'Save', done: 'Saved the login',
    request: () => loginRequest(site, form),
    editor: (dialog) => [
      controls(loginControls(dialog, form, site.site.login, providers)),
      endsLogin(site, form) && alert('warn', 'without users or a company login, the site asks for no login.'),
    ],
  });
});

/** @param {Outline} shown */
export const editAllowList = (shown) => withCurrent(shown, (site) => {
  const form = formOf(site.site);
  proposeEdit(site, {
    title: `Allow list of ${site.hosts[0]}`, action: 'Save', done: 'Saved the allow list',
    request: () => allowListRequest(site, form),
    editor: (dialog) => allowControl(dialog, form, 'Everyone'),
  });
});

/**
 * loginHint names the login that a path inherits, or that the form replaces.
 * @param {Form} form
 * @param {Section} path
 */
function loginHint(form, { login }) {
  const current = describeLogin(login);
  if (!current) return '';
  if (form.differs('login')) return `Replaces the login for ${current}.`;
  return login.from ? `Admits ${current}.` : '';
}

/**
 * pathControls returns the controls for a path's target, login and allow list.
 * @param {Dialog} dialog
 * @param {Form} form
 * @param {Section} path
 * @param {string[]} providers
 */
function pathControls(dialog, form, path, providers) {
  const { target, login } = form.values;
  const { parent } = path;
  const inherited = `Same as ${parent && parent !== '/' ? parent : 'the site'}`;
  const targets = [['backends', 'Its own backends'], ['files', 'Files in a directory'], ['redirect', 'A redirect']];
  if (parent) targets.unshift(['inherit', inherited]);
  if (form.initial.target === 'other') targets.unshift(['other', 'Unchanged']);
  return controls(
    form.control(dialog, { name: 'target', title: 'Goes to', options: targets }),
    target === 'backends' && form.control(dialog, { name: 'backends', title: 'Backends', placeholder: '10.0.1.20:9000, 10.0.1.21:9000' }),
    target === 'files' && filesControls(dialog, form),
    target === 'redirect' && form.control(dialog, { name: 'redirect', title: 'Redirect to', placeholder: '/new or https://docs.example.com' }),
    form.control(dialog, { name: 'login', title: 'Login', options: [['inherit', inherited], ['own', 'Its own login'], ['public', 'None']], hint: loginHint(form, path) }),
    login === 'own' && loginControls(dialog, form, ownLogin(path), providers),
    allowControl(dialog, form, inherited),
  );
}

/**
 * childOf returns a path that inherits everything.
 * @param {Section} parent
 * @returns {Section}
 */
const childOf = ({ path: from = '/', login }) => ({ parent: from, target: { from }, login: { ...login, from }, access: { from } });

/** @param {Outline} shown */
export const addPath = (shown) => withCurrent(shown, (site, providers) => {
  const form = formOf(childOf(site.site));
  const typed = () => `/${form.values.path.trim().replace(/^\/+|\/+$/g, '')}`;
  proposeEdit(site, {
    title: 'Add a path', text: `It applies to ${site.hosts.join(', ')}.`, action: 'Add', done: () => `Added ${typed()}`,
    async request() {
      if (!form.values.path.trim()) throw incomplete('enter a path');
      return addPathRequest(await readOutline(site.id), typed(), form);
    },
    editor: (dialog) => [
      form.control(dialog, { name: 'path', title: 'Path', placeholder: '/admin' }),
      pathControls(dialog, form, childOf(parentOf(site, typed())), providers),
    ],
  });
});

/**
 * @param {Outline} shown
 * @param {Section} section
 */
export const editPath = (shown, { route }) => withCurrent(shown, (site, providers) => {
  const path = findPath(site, route);
  const form = formOf(path);
  proposeEdit(site, {
    title: `Edit ${site.hosts[0]}${path.path}`, action: 'Save', done: `Saved ${path.path}`,
    request: () => editPathRequest(site, path, form),
    editor: (dialog) => pathControls(dialog, form, path, providers),
  });
});
