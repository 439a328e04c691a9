// The fields of each kind, from the API's own description: a new field needs no change here.

import { ask } from './api.js';
import { capital } from './format.js';
import { kinds } from './kinds.js';
import { at, isBlank, put, same } from './values.js';

// model reads the description once. The promise gives, by kind, {fields, defaults}.
export function model() {
  loading ??= Promise.all([ask('openapi'), ask('defaults')]).then(([doc, defaults]) => {
    for (const kind of Object.keys(defaults)) {
      const { schemas } = doc.components;
      const fields = fieldsOf(schemas, schemas[`${capital(kind)}Input`], schemas[capital(kind)], '');
      fields.sort((a, b) => place(defaults[kind], a) - place(defaults[kind], b));
      models[kind] = { defaults: defaults[kind], fields: fields.filter((f) => !kinds[kind].hidden?.includes(f.pointer.slice(1))) };
    }
    return models;
  }, (e) => {
    loading = null;
    throw e;
  });
  return loading;
}

let loading = null;
export const models = {}; // empty until then

// place orders the fields of a group as answers do, which have the main ones first. The description is in the order of the alphabet.
function place(defaults, f) {
  const [, group, name] = f.pointer.split('/');
  return Object.keys(defaults[group] ?? {}).indexOf(name) + 1 || (name ? 99 : 0);
}

// resolve follows references. What a plain type such as Duration says of itself is not about the field.
function resolve(schemas, s = {}) {
  if (s.allOf) return { ...resolve(schemas, s.allOf[0]), ...s };
  if (!s.$ref) return s;
  const name = s.$ref.split('/').at(-1);
  return ['Duration', 'ObjectID'].includes(name) ? { type: 'string' } : resolve(schemas, schemas[name]);
}

// fieldsOf lists the leaves of an input. The schema of answers often knows more: descriptions, and the values that there are.
function fieldsOf(schemas, input, answer, pointer) {
  return Object.entries(input.properties).flatMap(([name, said]) => {
    const own = resolve(schemas, said);
    const shown = resolve(schemas, answer?.properties?.[name]);
    if (own.properties) return fieldsOf(schemas, own, shown, `${pointer}/${name}`).map((f) => ({ ...f, about: shown.description }));
    const secret = own.writeOnly || ['authorization', 'private_key'].includes(name);
    return { ...shown, ...own, name, secret, pointer: `${pointer}/${name}`, items: own.items && resolve(schemas, own.items) };
  });
}

// said is an object without its defaults, and without what no operator writes.
export function said(kind, object) {
  const { fields, defaults } = models[kind];
  const out = {};
  for (const { pointer } of fields) {
    const value = at(object, pointer);
    if (!isBlank(value) && !same(value, at(defaults, pointer))) put(out, pointer, value);
  }
  return out;
}
