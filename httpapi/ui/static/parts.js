// Pieces that several views are made of.

import { h } from './dom.js';
import { capital } from './format.js';
import { data } from './store.js';

// badge is a word with the colour of how good it is.
export const badge = (tone, text) => h('span', { class: `badge ${tone}` }, text);

// toneOf is how bad a level of the API's findings is.
export const toneOf = { critical: 'bad', warning: 'warn', note: 'idle', ok: 'ok' };

// may says whether who looks may change backends and routes of these pools, or anything at all if they are left out.
export function may(pools) {
  const { who } = data;
  if (!who || who.role === 'viewer') return false;
  return who.pools.length === 0 || (pools !== undefined && pools.every((p) => who.pools.includes(p)));
}

export const isAdmin = () => data.who?.role === 'admin';

export const address = (kind, id) => `#${{ change: 'history', settings: 'settings' }[kind] ?? `${kind}s`}${id ? `/${encodeURIComponent(id)}` : ''}`;
export const link = (kind, id, text = id) => h('a', { href: address(kind, id), title: text }, text);

// button does something; about tells it from others with the same text, for those who hear the page.
export const button = (text, onclick, { about, ...attributes } = {}) => h('button', { type: 'button', onclick, 'aria-label': about && `${text} ${about}`, ...attributes }, text);

// bar is the head of a view, with what can be done there.
export const bar = (title, beside, ...buttons) => h('div', { class: 'bar', 'data-key': 'bar' }, h('h1', {}, title), beside, h('div', { class: 'buttons' }, buttons));

// table lays a few rows out; on narrow screens each becomes a card. For many there is grid.js.
export function table(name, heads, rows) {
  return h('table', { class: 'plain', 'aria-label': name },
    h('thead', {}, h('tr', {}, heads.map((head) => h('th', { scope: 'col', class: head.class }, head.text || h('span', { class: 'out' }, 'Actions'))))),
    h('tbody', {}, rows));
}

// row is one line of a table with these heads.
export function row(key, heads, cells) {
  return h('tr', { 'data-key': key }, cells.map((cell, i) => h('td', { 'data-head': heads[i].text, class: heads[i].class }, cell)));
}

// simpleTable has heads that are texts, with # in front for numbers and + for others that need their head on phones too, and rows that are lists of cells.
export function simpleTable(name, texts, rows) {
  const heads = texts.map((text) => ({ text: text.replace(/^[#+]/, ''), class: { '#': 'number', '+': 'headed' }[text[0]] }));
  return table(name, heads, rows.map((cells, i) => row(i, heads, cells)));
}

// card is a titled part of a view.
export function card(title, extra, ...children) {
  return h('section', { class: 'card', 'data-key': title }, h('header', {}, h('h2', {}, title), extra), children);
}

export const aside = (...text) => h('span', { class: 'aside' }, text);
export const empty = (...text) => h('p', { class: 'empty' }, text);
export const alert = (tone, text) => h('p', { class: `alert ${tone}`, role: 'alert' }, capital(text));

// waiting stands for an answer that is not there.
export const waiting = (slot) => empty(slot.failure ? `${capital(slot.failure.message)}.` : 'Loading…');

// without says whose figures are lacking.
export const without = (nodes) => nodes?.length > 0 && h('span', { class: 'sub warn' }, `Without the traffic of ${nodes.join(', ')}: no answer.`);

// fieldList is names and values, one below the other.
export function fieldList(pairs) {
  return h('dl', { class: 'fields' }, pairs.filter(Boolean).map(([name, value]) => h('div', { 'data-key': name }, h('dt', {}, name), h('dd', {}, value))));
}

// meter is a bar of parts, each [tone, share]. The text beside it says the same.
export const meter = (...parts) => h('span', { class: 'meter', 'aria-hidden': 'true' }, parts.map(([tone, share]) => share > 0 && h('i', { class: tone, style: `width:${(share * 100).toFixed(1)}%` })));

// download has the browser save a file.
export function download(name, blob) {
  const href = URL.createObjectURL(blob);
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
