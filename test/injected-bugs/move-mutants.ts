/**
 * Common mistakes in moving data between shards, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/extensions/sharding/moves/${file}`, original, replacement }
}

function patchFence(original: string, replacement: string): Patch {
  return { file: 'src/core/db/tables/buckets.ts', original, replacement }
}

const FENCE = {
  file: 'test/extensions/sharding/routing/fence.pg.test.ts',
  test: 'a write commits before the seal or is rejected, and a read never sees a cleanup',
}

const file = 'test/extensions/sharding/moves/held.pg.test.ts'
const ORDER = {
  file,
  test: 'opening-follows-hand-over, directory-is-updated-last: the target opens after the seal, and the directory follows',
}

/** The mutants of moves, in the order of `docs/design/mutants.md`. */
export const moveMutants: readonly Mutant[] = [
  {
    number: 'M29',
    description: 'a transaction on a bucket has no fence',
    patches: [
      {
        file: 'src/core/db/transaction.ts',
        original: '[fenceStatement(bucket)]',
        replacement: '[]',
      },
    ],
    killedBy: FENCE,
  },
  {
    number: 'M29',
    description: 'the router does not ask for the fence',
    patches: [
      {
        file: 'src/extensions/sharding/routing/router.ts',
        original: '{ ...options, timeoutMs, bucket }',
        replacement: '{ ...options, timeoutMs }',
      },
    ],
    killedBy: {
      file: 'test/extensions/sharding/routing/routing.pg.test.ts',
      test: 'an instance with a stale route neither writes nor reads the old copy',
    },
  },
  {
    number: 'M29',
    description: 'the fence reads the ownership before it takes the lock',
    patches: [
      patchFence(
        'declare ignored text;',
        'declare ignored text; was_owned boolean := hf.is_bucket_owned(wanted);',
      ),
      patchFence('if not hf.is_bucket_owned(wanted) then', 'if not was_owned then'),
    ],
    killedBy: FENCE,
  },
  {
    number: 'M29',
    description: 'the fence trusts a snapshot that is older than its lock',
    patches: [patchFence(`state = 'owned' for key share;`, `state = 'owned';`)],
    killedBy: FENCE,
  },
  {
    number: 'M29',
    description: 'the fence of background work takes no lock',
    patches: [
      patchFence(
        `not pg_try_advisory_xact_lock_shared('hf.shard_bucket'::regclass::oid::int, wanted)`,
        'false',
      ),
    ],
    killedBy: {
      ...FENCE,
      test: 'background work delays a seal, and skips a bucket that is being sealed',
    },
  },
  {
    number: 'M30',
    description: 'idempotency records are not moved',
    patches: [
      patch(
        'pending-events.ts',
        'bucketTablesOf(sharding)',
        `bucketTablesOf(sharding).filter(({ name }) => name !== 'hf.inbox')`,
      ),
    ],
    killedBy: { file, test: 'a retry that straddles a move replays its response' },
  },
  {
    number: 'M31',
    description: 'the target is opened before the source is sealed',
    patches: [
      patch(
        'steps.ts',
        'await copySettings(run)',
        `await target.change((tx) => setState(tx, target.move, 'owned'))`,
      ),
    ],
    killedBy: ORDER,
  },
  {
    number: 'M31',
    description: 'the directory is published before the cut-over',
    patches: [
      patch(
        'steps.ts',
        'await copySettings(run)',
        `await run.directory.query('update hf.shard_route as route set shard = $1 where bucket = any($2)', [target.name, run.move.buckets])`,
      ),
    ],
    killedBy: ORDER,
  },
]
