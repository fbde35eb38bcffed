/**
 * Bugs in application code that uses a database. They can occur with any framework and look correct
 * in a code review.
 */
import type { Bug, Patch } from './bug.ts'

const KIOSK = 'test/injected-bugs/systems/kiosk'

function kioskBug(
  name: string,
  description: string,
  ...patches: readonly Omit<Patch, 'file'>[]
): Bug {
  const file = `${KIOSK}/system.ts`
  return { name, description, folder: KIOSK, patches: patches.map((each) => ({ file, ...each })) }
}

export const databaseBugs: readonly Bug[] = [
  kioskBug(
    'check-then-act',
    'The handler checks that a name is free and then takes it, without a lock.',
    {
      original: `await tx.query('lock table card in exclusive mode')`,
      replacement: '',
    },
  ),
  kioskBug(
    'insert-where-not-exists',
    'One statement checks that a name is free and takes it, without a lock.',
    {
      original: `await tx.query('lock table card in exclusive mode')
          const { rows } = await tx.query('select 1 from card where name = $1', [input.name])
          if (rows.length > 0) return refuse.taken({})
          await tx.query('insert into card (id, name) values ($1, $2)', [input.id, input.name])`,
      replacement: `const { rowCount } = await tx.query(
            \`insert into card (id, name) select $1, $2 where not exists (select from card where name = $2)\`,
            [input.id, input.name],
          )
          if (rowCount === 0) return refuse.taken({})`,
    },
  ),
  kioskBug('oversold', 'Two buyers both see that one item is left, and both buy it.', {
    original: 'select items from stock for update',
    replacement: 'select items from stock',
  }),
  kioskBug('rounded-shares', 'A price is split into shares that are rounded independently.', {
    original: 'cents - share * (TILLS - 1)',
    replacement: 'Math.round(cents / TILLS)',
  }),
  kioskBug(
    'pagination-by-timestamp',
    'Pagination uses the timestamp of the last row as its cursor.',
    {
      original: `const PLACE = 'number'`,
      replacement: `const PLACE = 'at'`,
    },
  ),
  kioskBug(
    'duplicate-event-counted',
    'The books add up sale events, although a sale may be emitted twice.',
    {
      original: 'if (rowCount === 0) return',
      replacement: '',
    },
  ),
  kioskBug(
    'notify-before-commit',
    'The books are notified of a card before the transaction that may refuse it.',
    {
      original: 'async () => {},',
      replacement: 'async ({ call, input }) => { await call(toBooks.note, input) },',
    },
    { original: 'emit.joined(input)', replacement: '' },
  ),
  {
    name: 'wrong-ordering-key',
    description: 'Events for one item have different ordering keys, so they can be reordered.',
    folder: KIOSK,
    patches: [
      {
        file: `${KIOSK}/contract.ts`,
        original: 'payload: Price, orderingKey: ({ sku }) => sku',
        replacement: 'payload: Price, orderingKey: ({ cents }) => String(cents)',
      },
    ],
  },
]
