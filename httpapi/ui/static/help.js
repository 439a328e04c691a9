// Links from the views to the manual.

export const manual = (page) => `https://github.com/lbnode/lbnode/blob/main/docs/${page}.md`;

// The page of the manual for each view. A test checks that the pages exist.
const pages = {
  sites: 'getting-started',
  backends: 'guides/health-checks',
  pools: 'guides/balancing',
  routes: 'guides/advanced',
  frontends: 'guides/advanced',
  nodes: 'runbooks/grow-cluster',
  events: 'guides/requests',
  history: 'guides/changes',
  explain: 'guides/troubleshooting',
  requests: 'guides/requests',
  rollouts: 'guides/deploy',
  streams: 'guides/streams',
  listeners: 'guides/listeners',
  certificates: 'guides/https',
  issuers: 'guides/https',
  networks: 'guides/restrict',
  blocks: 'guides/restrict',
  vips: 'guides/virtual-ips',
  zones: 'guides/dns',
  meetings: 'bigbluebutton/meetings',
  callbacks: 'bigbluebutton/callbacks',
  sources: 'guides/sources',
  notifiers: 'guides/notifications',
  providers: 'guides/company-login',
  tokens: 'guides/access',
  settings: 'reference/fields',
  files: 'guides/import',
};

export const helpFor = (view) => manual(pages[view] ?? 'guides/dashboard');
