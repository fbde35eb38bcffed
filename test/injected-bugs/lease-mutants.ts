/**
 * Five common mistakes in leases and fencing, each with the test that detects it.
 */
import type { Patch } from './bug.ts'

const LEASE = 'src/core/db/leases/lease.ts'
const FENCE = 'src/core/db/tables/leases.ts'
const SUITE = 'test/conformance/lease-store.matrix.test.ts'

const TAKEOVER_WAITS = {
  file: 'test/extensions/leaders/fence.pg.test.ts',
  test: 'fenced-tokens-never-decrease: a takeover waits for an open fenced transaction',
}

const patch = (file: string, original: string, replacement: string): Patch => ({
  file,
  original,
  replacement,
})

/** The mutants M13 to M17. */
export const leaseMutants = [
  {
    number: 'M13',
    description: 'the fence reads the lease without locking it',
    patches: [patch(FENCE, '\n    for key share;', ';')],
    killedBy: TAKEOVER_WAITS,
  },
  {
    number: 'M13',
    description: '`(name, token)` is not a unique key',
    patches: [
      patch(
        'src/core/db/tables/leases.ts',
        'lease_fence unique (name, token)',
        'lease_fence check (true)',
      ),
    ],
    killedBy: TAKEOVER_WAITS,
  },
  {
    number: 'M14',
    description: "a lease expires by the application's clock",
    patches: [
      patch(
        LEASE,
        'database.query<LeaseRow>(text,',
        "database.query<LeaseRow>(text.replaceAll('clock_timestamp()', 'to_timestamp(' + clock.wallMs() / 1000 + ')'),",
      ),
    ],
    killedBy: {
      file: SUITE,
      test: 'database-clock-expires-leases: process clocks do not affect expiry',
    },
  },
  {
    number: 'M15',
    description: 'a token does not contain the timeline',
    patches: [patch(LEASE, '::bigint << 32, 0)', '::bigint * 0, 0)')],
    killedBy: {
      file: 'test/failures/split-brain.pg.test.ts',
      test: 'a standby that missed a grant does not issue its token again after a failover',
    },
  },
  {
    number: 'M15',
    description: 'the fence does not check the holder',
    patches: [patch(FENCE, ' and holder = lease_holder', '')],
    killedBy: {
      file: 'test/extensions/leaders/fence.pg.test.ts',
      test: 'the fence rejects another holder that has the same token',
    },
  },
  {
    number: 'M16',
    description: 'the local deadline is measured from the response',
    patches: [
      patch(
        LEASE,
        'BigInt(row.token), deadline }',
        'BigInt(row.token), deadline: localDeadline(clock, ttlMs) }',
      ),
    ],
    killedBy: {
      file: SUITE,
      test: 'holder-stops-before-expiry: a holder measures its deadline from before the request and stops before the lease expires',
    },
  },
  {
    number: 'M17',
    description: 'a release deletes the row',
    patches: [
      patch(
        LEASE,
        "update hf.lease set expires_at = '-infinity'\n  from",
        'delete from hf.lease using',
      ),
    ],
    killedBy: {
      file: SUITE,
      test: 'lease-rows-are-never-deleted: a released lease is available immediately, and its token keeps increasing',
    },
  },
  {
    number: 'M17',
    description: 'the lease table is unlogged',
    patches: [
      patch(
        'src/core/db/tables/leases.ts',
        'create table hf.lease (',
        'create unlogged table hf.lease (',
      ),
    ],
    killedBy: {
      file: 'test/failures/split-brain.pg.test.ts',
      test: 'a lease and its token survive a crash of the database',
    },
  },
]
