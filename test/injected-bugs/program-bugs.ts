/**
 * Common bugs in application code, written either with Holdfast or with Express, `fetch` and `pg`.
 */
import type { Bug, Patch } from './bug.ts'

function programBug(
  name: string,
  description: string,
  file: string,
  ...patches: readonly Replacement[]
): Bug {
  const path = `test/injected-bugs/systems/${file}`
  const folder = path.slice(0, path.lastIndexOf('/'))
  return { name, description, folder, patches: patches.map((each) => ({ file: path, ...each })) }
}

type Replacement = Omit<Patch, 'file'>

export const programBugs: readonly Bug[] = [
  programBug(
    'timeout-as-failure',
    'A payment that times out is treated as failed.',
    'checkout/shop.ts',
    {
      original: `const unknown = 'new'`,
      replacement: `const unknown = 'failed'`,
    },
  ),
  programBug(
    'timestamp-in-key',
    'The idempotency key contains the time, so each retry has a new key.',
    'checkout/shop.ts',
    {
      original: 'const key = id',
      replacement: 'const key = `${id}-${Date.now()}`',
    },
  ),
  programBug(
    'job-taken-twice',
    'Two instances read the same job, and both run it.',
    'payouts/worker.ts',
    {
      original: ' for update skip locked',
      replacement: '',
    },
  ),
  programBug(
    'key-not-propagated',
    'The incoming call has an idempotency key, but the downstream call gets a new one each time.',
    'club/system.ts',
    {
      original: 'call(toPoints.award, { member }, { idempotencyKey: id })',
      replacement: 'call(toPoints.award, { member }, { idempotencyKey: crypto.randomUUID() })',
    },
  ),
  programBug(
    'cross-service-event-order',
    'A subscriber assumes that events from two services arrive in order.',
    'club/system.ts',
    {
      original:
        '`insert into parcel (id, paid) values ($1, true) on conflict (id) do update set paid = true`',
      replacement: '`update parcel set paid = true where id = $1`',
    },
  ),
  programBug(
    'lost-update-after-insert',
    'A transaction does an unlocked read-modify-write after an insert.',
    'redeem/shop.ts',
    { original: ' for no key update', replacement: '' },
  ),
  programBug(
    'paused-leader',
    'A leader writes after it was paused for longer than its lease.',
    'reports/reporter.ts',
    { original: 'from lease where holder = $2', replacement: 'from lease' },
  ),
  programBug(
    'write-skew',
    'Two doctors each see that the other is on call, and both leave.',
    'rota/rota.ts',
    { original: 'serializable', replacement: 'repeatable read' },
  ),
  programBug(
    'cursor-skips-rows',
    'A reader advances its cursor past a lower number that is committed later.',
    'feed/feed.ts',
    {
      original: `    await client.query('lock table entries in exclusive mode')\n`,
      replacement: '',
    },
  ),
  programBug(
    'lock-order-deadlock',
    'Two transfers lock the same accounts in opposite orders.',
    'transfers/bank.ts',
    {
      original: 'changes.sort(([one], [other]) => (one < other ? -1 : 1))',
      replacement: '',
    },
  ),
  programBug(
    'in-memory-counter',
    'Ticket numbers come from a counter in process memory.',
    'tickets/system.ts',
    {
      original: `'insert into ticket (id) values ($1) returning number'`,
      replacement:
        '`insert into ticket overriding system value values ($1, ${sold}) returning number`',
    },
  ),
]
