// The controls for the login of a site or a path, and the merge patches that they produce.

import { ask } from './api.js';
import { h } from './dom.js';
import { count } from './format.js';
import { button, words } from './parts.js';
import { incomplete } from './siteform.js';

/** @typedef {import('./dialog.js').Dialog} Dialog */
/** @typedef {import('./siteform.js').Form} Form */
/** @typedef {{name: string, password_hash: string}} User */
/** @typedef {{provider: string, groups?: string[], emails?: string[], domains?: string[], everyone?: boolean}} CompanyLogin */

/**
 * Login describes who may log in. others names the methods that the forms cannot change.
 * @typedef {{from?: string, users?: string[], company?: CompanyLogin, rule?: string, others?: string[], public?: boolean}} Login
 */

/**
 * @typedef {object} AuthPatch
 * @property {{users: User[]} | null} [basic]
 * @property {CompanyLogin | null} [login]
 * @property {boolean | null} [none]
 * @property {{users: User[]}} [add]
 * @property {{users: string[]}} [remove]
 */

/** @param {string[]} items */
export const someOf = (items) => (items.length > 3 ? `${items.slice(0, 2).join(', ')} and ${count(items.length - 2)} more` : items.join(', '));

/**
 * describeLogin names all methods of a login. It returns '' if there are none.
 * @param {Login} login
 */
export function describeLogin({ users = [], company, rule, others = [] }) {
  return [someOf(users), company && `${rule} at ${company.provider}`, ...others].filter(Boolean).join(', ');
}

/** readProviders returns the IDs of the OpenID Connect providers. */
export async function readProviders() {
  /** @type {{rows: {id: string}[]}} */
  const { rows } = await ask('rows', { kind: 'provider', limit: 1000 });
  return rows.map((row) => row.id);
}

/**
 * companyValues returns a form's values for a company login.
 * @param {CompanyLogin} [company]
 */
export const companyValues = (company) => ({
  provider: company?.provider ?? '',
  admit: company?.everyone ? 'everyone' : 'listed',
  groups: company?.groups?.join('\n') ?? '', // a group's name may contain commas and spaces
  emails: company?.emails?.join(', ') ?? '',
  domains: company?.domains?.join(', ') ?? '',
});

/** @param {Form} form */
const changesCompany = (form) => Object.keys(companyValues()).some((name) => form.differs(name));

/**
 * companyPatch returns the form's company login. It has every field, so that no part of the previous rule stays.
 * @param {Form} form
 * @returns {CompanyLogin | null}
 */
export function companyPatch({ values }) {
  const { provider } = values;
  if (!provider) return null;
  if (values.admit === 'everyone') return { provider, groups: [], emails: [], domains: [], everyone: true };
  const groups = values.groups.split('\n').map((group) => group.trim()).filter(Boolean);
  const emails = words(values.emails);
  const domains = words(values.domains);
  if (groups.length + emails.length + domains.length === 0) throw incomplete('enter a group, an email address or an email domain');
  return { provider, groups, emails, domains, everyone: false };
}

/**
 * @param {Dialog} dialog
 * @param {Form} form
 * @param {string[]} providers
 */
export function companyControls(dialog, form, providers) {
  const { provider, admit } = form.values;
  const options = [...new Set(['', form.initial.provider, ...providers])].map((id) => [id, id || 'None']);
  const hint = providers.length === 0 ? 'Add a provider first, under Login providers.' : '';
  return h('div', { class: 'controls field whole', 'data-key': 'company' },
    form.control(dialog, { name: 'provider', title: 'Company login', options, hint }),
    provider && form.control(dialog, { name: 'admit', title: 'Admit', options: [['listed', 'Anyone listed below'], ['everyone', 'Every account at the provider']] }),
    provider && admit === 'listed' && [
      form.control(dialog, { name: 'groups', title: 'Groups', wide: true, hint: 'One per line, exactly as the provider names them.' }),
      form.control(dialog, { name: 'emails', title: 'Email addresses' }),
      form.control(dialog, { name: 'domains', title: 'Email domains' }),
    ]);
}

/**
 * leavesNoLogin reports whether the form leaves no way to log in.
 * @param {Form} form
 * @param {Login} login
 */
export function leavesNoLogin(form, { users = [], others }) {
  const hasUsers = form.removed.size < users.length || form.values.user.trim() !== '';
  return !hasUsers && !form.values.provider && !others;
}

/**
 * newUser returns the user that the form adds, if any.
 * @param {Form} form
 * @returns {Promise<User | undefined>}
 */
async function newUser(form) {
  const { password } = form.values;
  const name = form.values.user.trim();
  if (!name && !password) return undefined;
  if (!name) throw incomplete('enter a user name');
  if (!password) throw incomplete('enter a password');
  const key = JSON.stringify([name, password]);
  const hash = form.hashes.get(key) ?? (await ask('hash', {}, { text: password })).password_hash;
  form.hashes.set(key, hash);
  return { name, password_hash: hash };
}

/**
 * loginChanges returns the patch for an existing login, if the form changes it. All other users and methods stay.
 * @param {Form} form
 * @param {Login} login
 */
export async function loginChanges(form, login) {
  const user = await newUser(form);
  const removed = [...form.removed].filter((name) => name !== user?.name);
  /** @type {AuthPatch} */
  const patch = {};
  if (user) patch.add = { users: [user] };
  const removesLastAccount = removed.length === login.users?.length && !user && !login.others;
  if (removesLastAccount && changesCompany(form)) patch.basic = null; // by name, the API removes it only next to a stored login
  else if (removed.length > 0) patch.remove = { users: removed };
  if (changesCompany(form)) patch.login = companyPatch(form);
  return Object.keys(patch).length > 0 ? patch : undefined;
}

/**
 * replacesMethod reports whether a patch does more than add and remove users by name.
 * @param {AuthPatch | null} [patch]
 */
export const replacesMethod = (patch) => patch?.basic !== undefined || patch?.login !== undefined;

/**
 * newLogin returns the login of a path that had none of its own.
 * @param {Form} form
 */
export async function newLogin(form) {
  const user = await newUser(form);
  /** @type {AuthPatch} */
  const auth = {};
  if (user) auth.basic = { users: [user] };
  if (form.values.provider) auth.login = companyPatch(form);
  return auth;
}

/**
 * userList lists users, each with a box that removes it.
 * @param {Dialog} dialog
 * @param {Form} form
 * @param {string[]} users
 */
function userList(dialog, form, users) {
  /** @param {string} name */
  const user = (name) => {
    const onchange = () => {
      if (!form.removed.delete(name)) form.removed.add(name);
      dialog.changed();
    };
    const removed = form.removed.has(name);
    return h('li', { 'data-key': name }, h(removed ? 'del' : 'span', {}, name),
      h('label', { class: 'tick' }, h('input', { type: 'checkbox', 'aria-label': `Remove ${name}`, checked: removed, onchange }), 'Remove'));
  };
  return h('ul', { class: 'users field whole', 'data-key': 'users', 'aria-label': 'Users' }, users.map(user));
}

/**
 * loginControls shows all methods of a login. If the login works without passwords, it asks for one only on request.
 * @param {Dialog} dialog
 * @param {Form} form
 * @param {Login} login
 * @param {string[]} providers
 */
export function loginControls(dialog, form, { users, others }, providers) {
  const { provider, user, password } = form.values;
  if (users || user || password) form.usesPasswords = true;
  const asksForUser = form.usesPasswords || (!provider && !others);
  const askForUser = () => {
    form.usesPasswords = true;
    dialog.changed();
    document.getElementById('edit-user')?.focus();
  };
  return [
    others && h('p', { class: 'field whole', 'data-key': 'others' }, `This login accepts ${others.join(' and ')}. Saving does not change that.`),
    companyControls(dialog, form, providers),
    users && userList(dialog, form, users),
    !asksForUser && h('p', { class: 'field whole', 'data-key': 'ask' }, button('Add a user with a password', askForUser)),
    asksForUser && [
      form.control(dialog, { name: 'user', title: 'New user' }),
      form.control(dialog, { name: 'password', title: 'Password', type: 'password', hint: users?.includes(user.trim()) ? 'Replaces the user’s password.' : '' }),
    ],
  ];
}
