/**
 * Mistakes in authorization, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/${file}`, original, replacement }
}

const RULES = 'test/services/auth/rules.test.ts'
const CREDENTIALS = 'test/services/auth/credentials.test.ts'

/** The mutants of authorization, in the order of `docs/design/mutants.md`. */
export const authorizationMutants: readonly Mutant[] = [
  {
    number: 'M50',
    description: "a rule's `db` is not confined to the tenant",
    patches: [
      patch(
        'services/server/auth-stages.ts',
        'openExecutor(serviceContext, ',
        'openExecutor(acrossTenants(serviceContext), ',
      ),
    ],
    killedBy: { file: RULES, test: "a rule reads only the rows of its principal's tenant" },
  },
  {
    number: 'M51',
    description: 'the `db` of a rule or an authenticator can write',
    patches: [patch('services/server/auth-stages.ts', 'readOnly: true, ', '')],
    killedBy: {
      file: CREDENTIALS,
      test: 'a session is read from the database, and other origins cannot send commands with it',
    },
  },
  {
    number: 'M52',
    description: 'a rule allows a request with any truthy result',
    patches: [patch('services/server/auth-stages.ts', 'verdict === true', 'verdict')],
    killedBy: { file: RULES, test: 'a rule that returns anything but true denies the request' },
  },
  {
    number: 'M53',
    description: 'a rule reads the first shard instead of the shard of its request',
    patches: [
      patch(
        'services/server/auth-stages.ts',
        'routeRequest(server.serviceContext, incoming)',
        'withoutShardKey(server)',
      ),
    ],
    killedBy: {
      file: 'test/extensions/sharding/routing/tenancy.slow.test.ts',
      test: "a rule reads its tenant's rows on the shard of its request",
    },
  },
  {
    number: 'M54',
    description: "a simulated user's call skips the rule",
    patches: [patch('services/server/auth-stages.ts', ' && !(isRequested && hasRule)', '')],
    killedBy: {
      file: 'test/services/auth/simulation.slow.test.ts',
      test: 'the principal reaches the subscriber',
    },
  },
  {
    number: 'M55',
    description: 'a CORS origin without `credentials` can send commands with a cookie',
    patches: [
      patch(
        'services/server/auth-stages.ts',
        'cors?.credentials === true &&',
        'cors !== undefined &&',
      ),
    ],
    killedBy: {
      file: CREDENTIALS,
      test: 'a CORS origin can send commands with a session only if it is allowed credentials',
    },
  },
  {
    number: 'M56',
    description: 'an external producer can state a principal',
    patches: [
      patch(
        'core/events/consumer/event-principal.ts',
        '!isTrustedProducer(work, producer)',
        'false',
      ),
    ],
    killedBy: {
      file: 'test/services/auth/trust.test.ts',
      test: 'an external producer cannot state a principal, directly or through a broker',
    },
  },
  {
    number: 'M57',
    description: "starting another user's workflow counts as a retry",
    patches: [
      patch(
        'core/client/start-run.ts',
        "context->'principal'->>'id' is not distinct from $5",
        '($5::text is null or true)',
      ),
    ],
    killedBy: {
      file: 'test/services/auth/tenants.system.test.ts',
      test: 'starting the same ID as another user is a conflict, with or without a tenant',
    },
  },
  {
    number: 'M58',
    description: 'users without a tenant share the keys of a per-tenant command',
    patches: [patch('services/server/idempotency-scope.ts', ' && tenant !== undefined', '')],
    killedBy: {
      file: 'test/services/auth/scoping.pg.test.ts',
      test: 'users without a tenant do not share the keys of a per-tenant command',
    },
  },
  {
    number: 'M59',
    description: 'a read-only admin token receives the state of a stream',
    patches: [
      patch(
        'extensions/event-sourcing/streams/admin-operations.ts',
        "canReadPayloads ? view : { ...view, state: '[redacted]' }",
        'view',
      ),
    ],
    killedBy: {
      file: 'test/extensions/event-sourcing/streams/guide.pg.test.ts',
      test: 'a read-only token receives no IDs, payloads or states',
    },
  },
]
