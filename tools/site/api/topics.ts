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
    'build/services',
    /model\/(contract|schema|unchecked|compensation|freshness|key-scope|sendable)/,
  ),
  topic(
    'services',
    'Services and systems',
    'build/services',
    /model\/(service|system|executor|objective|client)\.ts/,
  ),
  topic(
    'handlers',
    'Handler contexts',
    'build/services',
    /model\/(handler|operation-handler|call|refusal|logger)/,
  ),
  topic(
    'edges',
    'Edges and calls',
    'build/call-edge',
    /model\/(edge|policy|preset|outcome|criticality)/,
  ),
  topic('subscriptions', 'Subscriptions', 'build/event-edge', /model\/(event|.*subscription)/),
  topic('http', 'HTTP routes', 'build/http-api', /model\/(http-|route|error-status|webhook)/),
  topic(
    'authentication',
    'Principals and tenants',
    'build/authentication',
    /model\/(auth|principal|tenancy)|services\/auth\/|jwt|dev\/src\/tokens/,
  ),
  topic('dependencies', 'Dependencies', 'build/dependencies', /model\/(dependency|configuration)/),
  topic('workflows', 'Workflows', 'build/workflows', /holdfast\/src\/.*workflow/),
  topic(
    'schedules',
    'Schedules and leaders',
    'build/schedules',
    /model\/(schedule|leader)|db\/leases\/|extensions\/leaders\//,
  ),
  topic(
    'streams',
    'Streams and projections',
    'build/event-sourcing',
    /extensions\/event-sourcing\//,
  ),
  topic('reconciliation', 'Reconciliation', 'build/reconciliation', /extensions\/reconciliation\//),
  topic('sharding', 'Sharding', 'build/sharding', /holdfast\/src\/.*(shard|scatter)/),
  topic('errors', 'Errors', 'reference/errors', /holdfast\/src\/core\/base\/errors\//),
  topic(
    'databases',
    'Database clients',
    'build/adopt-events',
    /holdfast\/src\/(core\/db|services\/sql-clients)\/|external-transaction/,
  ),
  topic(
    'serving',
    'Serving and mounting',
    'operate/deploy',
    /holdfast\/src\/(core\/(client|worker|http\/node)|services\/(host|config)|serve)\//,
  ),
  topic(
    'wrapping',
    'Wrapping fetch and SDKs',
    'build/adopt',
    /calls\/wrap|calls\/client\/(wrap|classify-http)/,
  ),
  topic(
    'brokers',
    'Brokers and the outbox',
    'build/event-edge',
    /holdfast\/src\/(core\/(events|transaction\/outbox)|extensions\/(brokers|kafka|redis))\//,
  ),
  topic('console', 'The console', 'operate/console', /holdfast\/src\/console\//),
  topic('telemetry', 'Telemetry', 'operate/observability', /holdfast\/src\/.*(telemetry|metrics)/),
  topic(
    'clocks',
    'Time and versions',
    'build/version-vectors',
    /holdfast\/src\/(core\/base\/time|extensions\/version-vectors)\//,
  ),
  topic('testing', 'Test kit and stubs', 'test/testing', /dev\/src\/(testing|conform|stubs?)\b/),
  topic('simulation', 'Simulation', 'test/simulation', /dev\/src\/sim\b/),
  topic('map', 'The map', 'test/map', /dev\/src\//),
  topic('declarations', 'Other declarations', 'start/concepts', /model\/(?!serialization)/),
  topic('runtime', 'Networks and the runtime', 'build/call-edge', /./),
]
