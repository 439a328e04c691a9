// The state and the controls that the forms for sites share.

import { Failure } from './api.js';
import { h } from './dom.js';
import { field } from './parts.js';

/** @typedef {import('./dialog.js').Dialog} Dialog */

/** @param {string} detail */
export const incomplete = (detail) => new Failure(400, { detail });

/** @param {unknown[]} children */
export const controls = (...children) => h('div', { class: 'controls' }, children);

// The labels for the fields that error messages name.
export const fieldNames = {
  redirect: 'the redirect',
  'backends/*': 'backend',
  agree_tos: 'your consent',
  'route/files/root': 'the directory',
  'route/files/fallback': 'the fallback page',
  ...Object.fromEntries(['frontend', 'route'].flatMap((object) => [
    [`${object}/access/allow/*`, 'address'],
    [`${object}/auth/login`, 'the company login'],
    [`${object}/auth/login/groups/*`, 'group'],
    [`${object}/auth/login/emails/*`, 'email address'],
    [`${object}/auth/login/domains/*`, 'email domain'],
  ])),
};

/** Form holds the values of a dialog's controls. */
export class Form {
  /** @type {Set<string>} the users to remove */
  removed = new Set();
  /** @type {Map<string, string>} password hashes, so that the same input always produces the same request */
  hashes = new Map();
  /** whether the fields for a new user are shown alongside other login methods */
  usesPasswords = false;

  /** @param {Record<string, string>} values */
  constructor(values) {
    this.initial = values;
    this.values = { ...values };
  }

  /** @param {string} name */
  differs(name) {
    return this.values[name] !== this.initial[name];
  }

  /**
   * control returns a text input, or a select if it has options.
   * @param {Dialog} dialog
   * @param {{name: string, title: string, hint?: string, placeholder?: string, type?: string, wide?: boolean, options?: string[][]}} spec
   */
  control(dialog, { name, title, hint = '', placeholder, type, wide, options }) {
    const value = this.values[name];
    /** @param {{target: HTMLInputElement}} event */
    const oninput = ({ target }) => {
      this.values[name] = target.value;
      dialog.changed();
    };
    const common = { id: `edit-${name}`, title, hint };
    if (options) {
      return field({ ...common, control: 'select', attributes: { oninput } }, options.map(([key, text]) => h('option', { value: key, selected: key === value }, text)));
    }
    if (wide) return field({ ...common, control: 'textarea', attributes: { oninput, placeholder, rows: Math.min(value.split('\n').length, 5) } }, value);
    return field({ ...common, control: 'input', attributes: { oninput, placeholder, value, type, autocomplete: type ? 'new-password' : 'off' } });
  }
}

/**
 * @param {Dialog} dialog
 * @param {Form} form
 */
export const filesControls = (dialog, form) => [
  form.control(dialog, { name: 'files', title: 'Directory', placeholder: '/srv/www/shop', hint: 'On every node, below its --files-dirs.' }),
  form.control(dialog, { name: 'fallback', title: 'Fallback page', placeholder: 'None', hint: 'For a single-page app, enter index.html.' }),
];

/**
 * filesPatch returns the merge patch for a route's files.
 * @param {Form} form
 */
export function filesPatch(form) {
  const root = form.values.files.trim();
  if (!root) throw incomplete('enter a directory');
  return { root, fallback: form.values.fallback.trim() };
}
