/**
 * Classic distributed-systems bugs, each in a small dedicated system.
 */
import type { Bug } from './bug.ts'

const SYSTEMS = 'test/injected-bugs/systems'

export const distributedBugs: readonly Bug[] = [
  {
    name: 'lease-without-fencing',
    description: 'The vault does not check the fencing token.',
    folder: `${SYSTEMS}/lease`,
    patches: [
      {
        file: `${SYSTEMS}/lease/system.ts`,
        original: 'where token <= $1',
        replacement: 'where token <= $1 or true',
      },
    ],
  },
  {
    name: 'lease-row-deleted',
    description: 'M17: releasing a lease deletes its row, which resets the fencing token.',
    folder: `${SYSTEMS}/lease`,
    patches: [
      {
        file: `${SYSTEMS}/lease/system.ts`,
        original: `update lease set expires_at = '-infinity' where`,
        replacement: 'delete from lease where',
      },
    ],
  },
  {
    name: 'reshard-loss',
    description: 'M29: a shard is copied while it still accepts writes.',
    folder: `${SYSTEMS}/move`,
    patches: [
      {
        file: `${SYSTEMS}/move/system.ts`,
        original: `update shelf set state = 'sealed'`,
        replacement: 'update shelf set state = state',
      },
    ],
  },
  {
    name: 'reshard-without-inbox',
    description: 'M30: a shard moves without its record of applied commands.',
    folder: `${SYSTEMS}/move`,
    patches: [
      {
        file: `${SYSTEMS}/move/system.ts`,
        original: 'select unnest($1::text[])',
        replacement: 'select unnest($1::text[]) where false',
      },
    ],
  },
  {
    name: 'last-write-by-wall-clock',
    description: 'The write with the later wall-clock time wins.',
    folder: `${SYSTEMS}/lww`,
    patches: [
      {
        file: `${SYSTEMS}/lww/system.ts`,
        original: 'version: known.version + 1',
        replacement: 'version: Date.now()',
      },
    ],
  },
  {
    name: 'retry-storm',
    description: 'Retries have no budget, so they add 50% to the load on a failing service.',
    folder: `${SYSTEMS}/storm`,
    patches: [
      {
        file: 'src/calls/policy/retry-budget.ts',
        original: 'if (this.#balance < this.#callsPerRetry) return false',
        replacement: '',
      },
    ],
  },
  {
    name: 'stale-cache',
    description: 'Cache entries never expire.',
    folder: `${SYSTEMS}/cache`,
    patches: [
      {
        file: 'src/calls/policy/cache.ts',
        original: 'if (nowMs < entry.freshUntilMs) return',
        replacement: 'if (nowMs < Infinity) return',
      },
      {
        file: 'src/calls/policy/cache.ts',
        original: 'return nowMs < entry.freshUntilMs + this.#options.staleWhileRevalidateMs',
        replacement: 'return true',
      },
    ],
  },
  {
    name: 'double-compensation',
    description: 'M26: each refund attempt has a new idempotency key, so a retry refunds twice.',
    folder: `${SYSTEMS}/trip`,
    patches: [
      {
        file: `${SYSTEMS}/trip/system.ts`,
        original: 'idempotencyKey: ({ id }) => id }',
        replacement: 'idempotencyKey: () => crypto.randomUUID() }',
      },
    ],
  },
  {
    name: 'unknown-as-failure',
    description: 'M26: a seat reservation with an unknown outcome is treated as failed.',
    folder: `${SYSTEMS}/trip`,
    patches: [
      {
        file: `${SYSTEMS}/trip/system.ts`,
        original: `if (seat.kind !== 'refused') throw seat.error`,
        replacement: '',
      },
    ],
  },
]
