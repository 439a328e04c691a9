// The fields of each kind, derived from the OpenAPI document, so a new field needs no change here.

import { ask } from './api.js';
import { capital } from './format.js';
import { kinds } from './kinds.js';
import { at, isBlank, put, same } from './values.js';

// model loads the OpenAPI document once. It resolves to {fields, defaults} for each kind.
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
export const models = {}; // empty until model has resolved

// place returns a field's position within its group. It uses the order of API responses, because the OpenAPI document is
// alphabetical.
function place(defaults, f) {
  const [, group, name] = f.pointer.split('/');
  return Object.keys(defaults[group] ?? {}).indexOf(name) + 1 || (name ? 99 : 0);
}

// resolve follows $ref and allOf. It drops the descriptions of generic types such as Duration, which say nothing about the field.
function resolve(schemas, s = {}) {
  if (s.allOf) return { ...resolve(schemas, s.allOf[0]), ...s };
  if (!s.$ref) return s;
  const name = s.$ref.split('/').at(-1);
  return ['Duration', 'ObjectID'].includes(name) ? { type: 'string' } : resolve(schemas, schemas[name]);
}

// fieldsOf lists the leaf fields of an input schema, merged with the descriptions and enums of the response schema.
function fieldsOf(schemas, input, answer, pointer) {
  return Object.entries(input.properties).flatMap(([name, said]) => {
    const own = resolve(schemas, said);
    const shown = resolve(schemas, answer?.properties?.[name]);
    if (own.properties) return fieldsOf(schemas, own, shown, `${pointer}/${name}`).map((f) => ({ ...f, about: shown.description }));
    const secret = own.writeOnly || ['authorization', 'private_key'].includes(name);
    return { ...shown, ...own, name, secret, pointer: `${pointer}/${name}`, items: own.items && resolve(schemas, own.items.anyOf?.[0] ?? own.items) };
  });
}

// nonDefaults returns a copy of object with only the writable fields that differ from their defaults.
export function nonDefaults(kind, object) {
  const { fields, defaults } = models[kind];
  const out = {};
  for (const { pointer } of fields) {
    const value = at(object, pointer);
    if (!isBlank(value) && !same(value, at(defaults, pointer))) put(out, pointer, value);
  }
  return out;
}
