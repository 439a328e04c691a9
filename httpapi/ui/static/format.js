// Formatting of numbers and times.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const tenth = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

export const count = (n) => (n >= 100_000 ? short.format(n) : whole.format(n));
export const rate = (n) => (n >= 100_000 ? short.format(n) : n >= 100 ? whole.format(n) : n > 0 && n < 0.1 ? n.toPrecision(1) : tenth.format(n));

// ms formats a latency. Zero means that none was measured.
export function ms(n) {
  if (!n) return '–';
  if (n >= 10_000) return `${tenth.format(n / 1000)} s`;
  return `${n >= 100 ? whole.format(n) : n >= 1 ? tenth.format(n) : n.toPrecision(1)} ms`;
}

export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

// ago formats the time since an instant, in at most two units.
export const ago = (time) => span((Date.now() - new Date(time)) / 1000);

// relative formats a past or future time relative to now.
export const relative = (time) => (new Date(time) > Date.now() ? `in ${span((new Date(time) - Date.now()) / 1000)}` : `${ago(time)} ago`);

export function span(seconds) {
  const s = Math.max(0, Math.round(seconds));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86_400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
  return `${Math.floor(s / 86_400)} d ${Math.floor((s % 86_400) / 3600)} h`;
}

// duration shortens a duration from the API, such as 2m0s to 2m.
export const duration = (text) => text.replace(/\.\d+s$/, 's').replace(/(\dm)0s$/, '$1').replace(/(\dh)0m$/, '$1');

export const clock = (time) => new Date(time).toLocaleTimeString([], { hourCycle: 'h23' });

// when formats a time of day, with the date if it is not today.
export function when(time) {
  const t = new Date(time);
  if (t.toDateString() === new Date().toDateString()) return clock(time);
  return t.toLocaleString([], { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
}

export const percent = (share) => (share > 0 && share < 0.001 ? '< 0.1 %' : `${tenth.format(share * 100)} %`);

export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(Math.round(n), 1)) / 3));
  return `${rate(n / 1000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

const upper = (text) => text.replace(/^./, (c) => c.toUpperCase());

// capital capitalizes a sentence, unless its first word looks like a name, such as lb2 or shop.example.com.
export const capital = (text) => (/^\S*(\d|\.\w)/.test(text) ? text : upper(text));

const spelled = { bbb: 'BigBlueButton', eab: 'external account', kid: 'key id' };

// label turns a JSON field name into a display label.
export const label = (name) => upper(name.split('_').map((w) => (/^(tls|ca|dns|ttl|url|jwt|jwks|srv|https|hmac|hsts|cors|ip|sni|alpn)$/.test(w) ? w.toUpperCase() : spelled[w] ?? w)).join(' '));
