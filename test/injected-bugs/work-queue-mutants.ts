/**
 * Common mistakes in work queues, each with the test that detects it.
 */
import type { Patch } from './bug.ts'
import type { Mutant } from './mutants.ts'

function patch(file: string, original: string, replacement: string): Patch {
  return { file: `src/core/queue/${file}`, original, replacement }
}

function patchClaim(original: string, replacement: string): Patch {
  return { file: 'src/core/queue/claim.sql', original, replacement }
}

function patchLane(original: string, replacement: string): Patch {
  return { file: 'src/core/queue/lane.sql', original, replacement }
}

const claimTest = (test: string): Mutant['killedBy'] => ({
  file: 'test/conformance/work-queue/claims.pg.test.ts',
  test,
})

const rule = (test: string): Mutant['killedBy'] => ({
  file: 'test/conformance/work-queue/rules.pg.test.ts',
  test,
})

/** The mutants of the work queue, in the order of `docs/design/mutants.md`. */
export const workQueueMutants: readonly Mutant[] = [
  {
    number: 'M90',
    description: 'a claim fails at a locked item instead of skipping it',
    patches: [patchLane('for no key update skip locked', 'for no key update nowait')],
    killedBy: rule('a claim skips an item that another transaction has locked'),
  },
  {
    number: 'M91',
    description: 'a claim takes the newest items of a key first',
    patches: [patchLane('order by wake_at, id', 'order by wake_at desc, id desc')],
    killedBy: rule(
      'within an account, the priority decides, then the turn of the key, then the age',
    ),
  },
  {
    number: 'M92',
    description: 'an account keeps its place in the line after it was served',
    patches: [patchLane('clock_timestamp(), -- new-turns', 'turn.turn_at, -- new-turns')],
    killedBy: rule('tenants, users without one, and items without a user take turns'),
  },
  {
    number: 'M93',
    description: 'the heartbeat does not extend a lease',
    patches: [patch('heartbeat.ts', `renewSql('item', '"leaseMs"')`, `renewSql('item', '0')`)],
    killedBy: rule('a lease is renewed, expires after 15 seconds, and then fences its attempt'),
  },
  {
    number: 'M94',
    description: 'the heartbeat renews a lease that another worker has taken over',
    patches: [patch('heartbeat.ts', '\n  and owner = lease.owner', '')],
    killedBy: rule(
      'an attempt that has lost its lease is interrupted, and cannot release its item',
    ),
  },
  {
    number: 'M95',
    description: 'an item is released without checking its owner',
    patches: [patch('transitions.ts', 'and owner = $4', 'and $4::text is not null')],
    killedBy: rule(
      'an attempt that has lost its lease is interrupted, and cannot release its item',
    ),
  },
  {
    number: 'M96',
    description: 'a lease that has expired during an outage is taken over at once',
    patches: [patch('poll.ts', 'or $5::boolean\n', 'or true\n')],
    killedBy: rule(
      'after an outage, only the commit is repeated, and workers let each other renew',
    ),
  },
  {
    number: 'M97',
    description: 'an expired lease is not counted as a crash',
    patches: [patch('poll.ts', 'crashes = crashes + is_crash::int', 'crashes = crashes')],
    killedBy: rule('after six crashes, an item is parked until an operator retries it'),
  },
  {
    number: 'M97',
    description: 'an attempt that ends does not reset the count of crashes',
    patches: [patch('transitions.ts', 'then crashes else 0 end', 'then crashes else crashes end')],
    killedBy: rule('only crashes in a row count'),
  },
  {
    number: 'M98',
    description: 'an item gets one attempt more than `maxAttempts`',
    patches: [
      patch('retries.ts', 'failures + 1 >= retry.maxAttempts', 'failures >= retry.maxAttempts'),
    ],
    killedBy: rule("a list of delays applies exactly, and again after an operator's retry"),
  },
  {
    number: 'M99',
    description: 'a canceled item runs again after its attempt',
    patches: [patch('transitions.ts', 'case when is_canceled and', 'case when false and')],
    killedBy: rule('an item that is canceled while it runs does not start again after a crash'),
  },
  {
    number: 'M100',
    description: 'each instance applies `concurrency.max` by itself',
    patches: [
      patch('limits.ts', 'Math.min(limits.running, limits.starts,', 'Math.min(limits.starts,'),
    ],
    killedBy: rule('whatever its keys and priorities'),
  },
  {
    number: 'M100',
    description: 'one claim can exceed the rate of a key',
    patches: [
      patchClaim(
        'room := least(room, rate.max - rate.starts);\n    if rate.starts >= rate.max then\n      held',
        'if rate.starts >= rate.max then\n      held',
      ),
    ],
    killedBy: rule('holds across instances, in any window'),
  },
  {
    number: 'M101',
    description: 'an account can take all slots',
    patches: [patchClaim('greatest((3 * free - running) / 4, (running = 0)::int)', 'free')],
    killedBy: rule('accounts whose items hang leave slots for another'),
  },
  {
    number: 'M110',
    description: 'a claim counts running items without the lock of their name',
    patches: [patchClaim('perform pg_advisory_xact_lock(', 'perform pg_try_advisory_xact_lock(')],
    killedBy: claimTest('a claim counts the jobs of a concurrent claim against the limit'),
  },
  {
    number: 'M111',
    description: 'a claim does not count its own items against the limit of their key',
    patches: [patchClaim('claim.scopes := claim.scopes ||', 'perform claim.scopes ||')],
    killedBy: claimTest('a claim that meets a key twice stays within the limit'),
  },
  {
    number: 'M112',
    description: 'a claim leaves a lane alone whose turn another claim has locked',
    patches: [patchClaim('if cardinality(head) < wanted then', 'if false then')],
    killedBy: claimTest('a claim takes other jobs while an earlier one has not committed'),
  },
  {
    number: 'M113',
    description: 'the scan of a line begins before the cursor',
    patches: [
      patchClaim(
        'request.line, to_timestamp(request.from_ms / 1000),',
        `request.line, '-infinity',`,
      ),
    ],
    killedBy: {
      file: 'test/core/queue/planner.pg.test.ts',
      test: 'each statement reads few rows with the plan for an empty table',
    },
  },
  {
    number: 'M114',
    description: 'a claim completes a job that another attempt has',
    patches: [
      {
        file: 'src/core/jobs/functions.sql',
        original: 'and job.owner = given.owner',
        replacement: '',
      },
    ],
    killedBy: claimTest('a claim does not complete a job that another attempt has'),
  },
]
