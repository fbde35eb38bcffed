/**
 * Mistakes in tenancy, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/${file}`, original, replacement }
}

const TENANTS = 'test/services/auth/tenants.system.test.ts'
const PROJECTIONS = 'test/extensions/event-sourcing/projections/postgres.pg.test.ts'

/** The mutants of tenancy, in the order of `docs/design/mutants.md`. */
export const tenancyMutants: readonly Mutant[] = [
  {
    number: 'M40',
    description: 'a scatter-gather query is not confined to the tenant',
    patches: [
      patch(
        'services/server/shard-routing.ts',
        "openExecutor(serviceContext, tx, principal, 'read-only')",
        "openExecutor({ hooks: hooks.filter((each) => !each.confinesToTenant) }, tx, principal, 'read-only')",
      ),
    ],
    killedBy: {
      file: 'test/extensions/sharding/routing/tenancy.slow.test.ts',
      test: "a scatter-gather query returns only its tenant's rows of each shard",
    },
  },
  {
    number: 'M41',
    description: '`read` in a prepare phase is not confined to the tenant',
    patches: [
      patch(
        'core/transaction/prepare-read.ts',
        "openExecutor(runtime, tx, principal, 'read-only')",
        "openExecutor({ ...runtime, hooks: [] }, tx, principal, 'read-only')",
      ),
    ],
    killedBy: {
      file: TENANTS,
      test: 'schedules and leaders see no rows, and reach each tenant by calling with a principal',
    },
  },
  {
    number: 'M42',
    description: "a projection applies a whole batch as its first event's tenant",
    patches: [
      patch(
        'extensions/event-sourcing/projections/apply.ts',
        '(row) => row.tenant',
        '() => rows[0].tenant',
      ),
    ],
    killedBy: {
      file: PROJECTIONS,
      test: 'with tenancy and a query builder, each event is applied as its own tenant',
    },
  },
  {
    number: 'M43',
    description: 'an inline projection identifies a stream without its tenant',
    patches: [patch('extensions/event-sourcing/projections/positions.ts', '${tenant}', '')],
    killedBy: {
      file: PROJECTIONS,
      test: 'with tenancy and a query builder, each event is applied as its own tenant',
    },
  },
  {
    number: 'M44',
    description: "a follower is not confined to its event's tenant",
    patches: [
      patch(
        'extensions/event-sourcing/followers/apply.ts',
        'openExecutor(serviceContext, ',
        'openExecutor({ ...serviceContext, hooks: [] }, ',
      ),
    ],
    killedBy: {
      file: 'test/extensions/event-sourcing/streams/followers.pg.test.ts',
      test: "a follower with tenancy applies the history and later events as each event's tenant",
    },
  },
  {
    number: 'M45',
    description: "a request for a history receives other tenants' events",
    patches: [
      patch('extensions/event-sourcing/streams/feed.ts', "tenant === '' ? null : tenant", 'null'),
    ],
    killedBy: {
      file: 'test/extensions/event-sourcing/streams/streams.sql.test.ts',
      test: "tenants with the same stream ID do not see or change each other's events",
    },
  },
  {
    number: 'M46',
    description: "an event's payload chooses the tenant of the workflow that it signals",
    patches: [
      patch(
        'core/workflows/engine.ts',
        'principal?.tenant ?? source.tenant?.(payload)',
        'source.tenant?.(payload) ?? principal?.tenant',
      ),
    ],
    killedBy: {
      file: TENANTS,
      test: "runs-are-scoped-to-tenant, tenantless-work-names-no-tenant: a user cannot read, await, cancel, inform or occupy another tenant's run",
    },
  },
  {
    number: 'M48',
    description: "a slash in a tenant's name is not escaped in a stored ID",
    patches: [patch('core/runtime/tenant-id.ts', '/[%/]/g', '/%/g')],
    killedBy: {
      file: TENANTS,
      test: 'tenant-ids-never-collide: no two pairs of a tenant and an ID are stored alike',
    },
  },
  {
    number: 'M49',
    description: 'a waiting event from a broker loses its principal',
    patches: [
      patch(
        'extensions/brokers/broker-reader.ts',
        '...attributes,',
        '...attributes, principal: undefined,',
      ),
    ],
    killedBy: {
      file: 'test/core/events/broker-reader.sql.test.ts',
      test: 'a waiting event keeps its principal and its account',
    },
  },
]
