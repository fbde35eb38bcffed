/**
 * The pages of the API reference. A declaration is on the first page whose pattern matches the
 * path of its source file.
 */

/** A page, and the guide that explains its subject. */
export interface Topic {
  readonly name: string
  readonly title: string
  readonly guide: string
  readonly files: RegExp
}

const topic = (name: string, title: string, guide: string, files: RegExp): Topic => ({
  name,
  title,
  guide,
  files,
})

/** In the order of the sidebar. */
export const TOPICS: readonly Topic[] = [
  topic(
    'contracts',
    'Contracts',
    'services/handlers',
    /model\/(contract|schema|unchecked|compensation|freshness|key-scope|sendable)/,
  ),
  topic(
    'services',
    'Services and systems',
    'services/handlers',
    /model\/(service|system|executor|objective|client)\.ts/,
  ),
  topic(
    'handlers',
    'Handler contexts',
    'services/handlers',
    /model\/(handler|operation-handler|call|refusal|logger)/,
  ),
  topic(
    'edges',
    'Edges and calls',
    'services/calls',
    /model\/(edge|policy|preset|outcome|criticality)/,
  ),
  topic('subscriptions', 'Subscriptions', 'services/events', /model\/(event|.*subscription)/),
  topic('http', 'HTTP routes', 'services/http-api', /model\/(http-|route|error-status|webhook)/),
  topic(
    'authentication',
    'Principals and tenants',
    'services/authentication',
    /model\/(auth|principal|tenancy)|services\/auth\/|jwt|dev\/src\/tokens/,
  ),
  topic(
    'dependencies',
    'Dependencies',
    'services/dependencies',
    /model\/(dependency|configuration)/,
  ),
  topic('workflows', 'Workflows', 'library/workflows', /^src\/.*workflow/),
  topic(
    'schedules',
    'Schedules and leaders',
    'library/schedules',
    /model\/(schedule|leader)|db\/leases\/|extensions\/leaders\//,
  ),
  topic(
    'streams',
    'Streams and projections',
    'services/event-sourcing',
    /extensions\/event-sourcing\//,
  ),
  topic(
    'reconciliation',
    'Reconciliation',
    'services/reconciliation',
    /extensions\/reconciliation\//,
  ),
  topic('sharding', 'Sharding', 'services/sharding', /^src\/.*(shard|scatter)/),
  topic('errors', 'Errors', 'reference/errors', /^src\/core\/base\/errors\//),
  topic(
    'databases',
    'Database clients',
    'library/events',
    /^src\/(core\/db|services\/sql-clients)\/|external-transaction/,
  ),
  topic(
    'serving',
    'Serving and mounting',
    'services/deploy',
    /^src\/(core\/(client|worker|http\/node)|services\/(host|config)|serve)\//,
  ),
  topic(
    'wrapping',
    'Wrapping fetch and SDKs',
    'services/wrap-calls',
    /calls\/wrap|calls\/client\/(wrap|classify-http)/,
  ),
  topic(
    'brokers',
    'Brokers and the outbox',
    'services/events',
    /^src\/(core\/events|extensions\/(brokers|kafka|redis))\//,
  ),
  topic('console', 'The console', 'library/console', /^src\/console\//),
  topic('telemetry', 'Telemetry', 'library/observability', /^src\/.*(telemetry|metrics)/),
  topic(
    'clocks',
    'Time and versions',
    'services/version-vectors',
    /^src\/(core\/base\/time|extensions\/version-vectors)\//,
  ),
  topic('testing', 'Test kit and stubs', 'library/testing', /dev\/src\/(testing|conform|stubs?)\b/),
  topic('simulation', 'Simulation', 'services/simulation', /dev\/src\/sim\b/),
  topic('map', 'The map', 'services/map', /dev\/src\//),
  topic('declarations', 'Other declarations', 'services/index', /model\/(?!serialization)/),
  topic('runtime', 'Networks and the runtime', 'services/calls', /./),
]
