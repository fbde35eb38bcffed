/**
 * What people write between services, with Holdfast and without: Express, `fetch` and `pg`.
 */
import type { Bug, Change } from './bug.ts'

function program(name: string, what: string, file: string, ...changes: readonly Exchange[]): Bug {
  const path = `test/injected-bugs/systems/${file}`
  const folder = path.slice(0, path.lastIndexOf('/'))
  return { name, what, folder, changes: changes.map((each) => ({ file: path, ...each })) }
}

type Exchange = Omit<Change, 'file'>

export const bugsOfPrograms: readonly Bug[] = [
  program('timeout-is-a-no', 'A payment that times out counts as failed.', 'checkout/shop.ts', {
    right: `const unknown = 'new'`,
    wrong: `const unknown = 'failed'`,
  }),
  program(
    'key-of-the-moment',
    'The key holds the time, so a retry has another.',
    'checkout/shop.ts',
    {
      right: 'const key = id',
      wrong: 'const key = `${id}-${Date.now()}`',
    },
  ),
  program(
    'job-taken-twice',
    'Two instances read the same job, and both do it.',
    'payouts/worker.ts',
    {
      right: ' for update skip locked',
      wrong: '',
    },
  ),
  program(
    'key-not-passed-on',
    'The first call has a key, and the call behind it a fresh one each time.',
    'club/system.ts',
    {
      right: 'call(toPoints.award, { member }, { idempotencyKey: id })',
      wrong: 'call(toPoints.award, { member }, { idempotencyKey: crypto.randomUUID() })',
    },
  ),
  program(
    'order-of-two-services',
    'What one service says is expected before what another says.',
    'club/system.ts',
    {
      right:
        '`insert into parcel (id, paid) values ($1, true) on conflict (id) do update set paid = true`',
      wrong: '`update parcel set paid = true where id = $1`',
    },
  ),
  program(
    'decided-behind-an-insert',
    'A transaction writes what it had read, after an insert of its own.',
    'redeem/shop.ts',
    { right: ' for update', wrong: '' },
  ),
  program(
    'leader-that-slept',
    'Whoever had the lease writes, though he has slept for longer than it lasts.',
    'reports/reporter.ts',
    { right: 'from lease where holder = $2', wrong: 'from lease' },
  ),
  program(
    'two-on-leave',
    'Each of two doctors sees that the other is on call, and both leave: a write skew.',
    'rota/rota.ts',
    { right: 'serializable', wrong: 'repeatable read' },
  ),
  program(
    'cursor-over-gaps',
    'A reader asks for what is behind the last number, and a lower one is committed later.',
    'feed/feed.ts',
    { right: `    await client.query('lock table entries in exclusive mode')\n`, wrong: '' },
  ),
  program('locks-crossed', 'Two transfers lock two accounts in two orders.', 'transfers/bank.ts', {
    right: 'changes.sort(([one], [other]) => (one < other ? -1 : 1))',
    wrong: '',
  }),
  program(
    'number-in-memory',
    'A ticket has the number that its process counts in a variable.',
    'tickets/system.ts',
    {
      right: `'insert into ticket (id) values ($1) returning number'`,
      wrong: '`insert into ticket overriding system value values ($1, ${sold}) returning number`',
    },
  ),
]
