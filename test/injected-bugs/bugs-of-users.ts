/**
 * What people write over a database, whatever framework is below: each line looks right in a review.
 */
import type { Bug, Change } from './bug.ts'

const KIOSK = 'test/injected-bugs/systems/kiosk'

function kiosk(name: string, what: string, ...changes: readonly Omit<Change, 'file'>[]): Bug {
  const file = `${KIOSK}/system.ts`
  return { name, what, folder: KIOSK, changes: changes.map((each) => ({ file, ...each })) }
}

export const bugsOfUsers: readonly Bug[] = [
  kiosk('check-then-act', 'Whether a name is free is looked up, and nothing holds it until then.', {
    right: `await tx.query('lock table card in exclusive mode')`,
    wrong: '',
  }),
  kiosk('free-if-nobody-has-it', 'One statement looks whether a name is free, and takes it.', {
    right: `await tx.query('lock table card in exclusive mode')
          const { rows } = await tx.query('select 1 from card where name = $1', [input.name])
          if (rows.length > 0) return refuse.taken({})
          await tx.query('insert into card (id, name) values ($1, $2)', [input.id, input.name])`,
    wrong: `const { rowCount } = await tx.query(
            \`insert into card (id, name) select $1, $2 where not exists (select from card where name = $2)\`,
            [input.id, input.name],
          )
          if (rowCount === 0) return refuse.taken({})`,
  }),
  kiosk('oversold', 'Two buyers read that one item is left, and both take it.', {
    right: 'select items from stock for update',
    wrong: 'select items from stock',
  }),
  kiosk('rounded-shares', 'A price is divided as a fraction, and each share is rounded.', {
    right: 'cents - share * (TILLS - 1)',
    wrong: 'Math.round(cents / TILLS)',
  }),
  kiosk('pages-by-time', 'The next page begins behind the time of the last line.', {
    right: `const PLACE = 'number'`,
    wrong: `const PLACE = 'at'`,
  }),
  kiosk('counted-again', 'The books add what they hear, though a sale may be told twice.', {
    right: 'if (rowCount === 0) return',
    wrong: '',
  }),
  kiosk(
    'told-before-it-is-so',
    'The books are told of a card before the transaction that may refuse it.',
    {
      right: 'async () => {},',
      wrong: 'async ({ call, input }) => { await call(toBooks.note, input) },',
    },
    { right: 'emit.joined(input)', wrong: '' },
  ),
  {
    name: 'events-overtake',
    what: 'The events of one thing have different keys, so a later one may be heard first.',
    folder: KIOSK,
    changes: [
      {
        file: `${KIOSK}/contract.ts`,
        right: 'payload: Price, orderingKey: ({ sku }) => sku',
        wrong: 'payload: Price, orderingKey: ({ cents }) => String(cents)',
      },
    ],
  },
]
