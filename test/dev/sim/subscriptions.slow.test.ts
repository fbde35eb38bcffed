/**
 * Rolling deploys that add or remove a subscription, with several instances and injected faults.
 */
import { test } from 'node:test'
import { event, type SqlExecutor, subscribe } from 'holdfast'
import { command, contract, service, sql, system, type System } from 'holdfast/services'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'

const Tick = z.object({ n: z.int() })

const bank = contract('bank', {
  tick: command({ input: z.object({ id: z.string() }), idempotencyKey: ({ id }) => id }),
  ticked: event({ payload: Tick, orderingKey: () => 'meter' }),
  noted: event({ payload: Tick, orderingKey: () => 'meter' }),
})

const migrations = (name: string) =>
  sql({ migrations: new URL(`./${name}/migrations/`, import.meta.url) })

/** Each tick takes the next number, and records it if the subscription to `ticked` is already active. */
function release(...events: readonly ('ticked' | 'noted')[]): System {
  const producer = service(bank, migrations('bank'), {
    handlers: {
      tick: async ({ tx, input, emit }) => {
        const { rows } = await tx.query<{ n: number }>(
          'update meter set ticks = ticks + 1 returning ticks::int as n',
        )
        const n = rows[0]?.n ?? 0
        const active = await tx.query(`select from hf.subscription where event = 'bank.ticked'`)
        if (active.rows.length > 0)
          await tx.query('insert into deposit (id, cents) values ($1, $2)', [input.id, n])
        emit.ticked({ n })
        emit.noted({ n })
      },
    },
  })
  const consumer = service(contract('audit', {}), migrations('audit'), {
    handlers: {},
    subscriptions: events.map((name) =>
      subscribe(
        bank[name],
        async ({ tx, event: { n } }: { tx: SqlExecutor; event: { n: number } }) => {
          const { rows } = await tx.query('select from seen')
          const id = `${name} ${String(rows.length).padStart(3, '0')}`
          await tx.query('insert into seen (id, cents) values ($1, $2)', [id, n])
        },
      ),
    ),
  })
  return system('small', { services: [producer, consumer] })
}

const rollingDeploy = {
  seeds: byLevel({ push: 1, full: 4 }),
  instances: { bank: 3, audit: 2 },
  workload: (world) =>
    world.concurrently(24, async (index) => {
      await world.sleep(`${index * 400}ms`)
      await world.client(bank).tick.outcome({ id: `t${index}` })
    }),
} satisfies SimulateOptions

const addition = {
  ...rollingDeploy,
  finally: {
    'every tick since the activation arrived, in order': async ({ sql: of }) => {
      const expected = await of('bank')`select cents from deposit order by cents`
      const seen = await of('audit')`select cents from seen where id like 'ticked%' order by id`
      const numbers = seen.map(({ cents }) => Number(cents))
      const hasNoGap = numbers.every((n, index) => n === (numbers[0] ?? 0) + index)
      return hasNoGap && expected.every(({ cents }) => numbers.includes(Number(cents)))
    },
  },
} satisfies SimulateOptions

const DEPLOYS: Readonly<Record<string, readonly [System, SimulateOptions]>> = {
  'a first subscriber': [release('ticked'), { ...addition, previousVersion: release() }],
  'a new event type on an edge': [
    release('noted', 'ticked'),
    { ...addition, previousVersion: release('noted') },
  ],
  'a new event type over a broker': [
    release('noted', 'ticked'),
    { ...addition, previousVersion: release('noted'), broker: 'reliable' },
  ],
  'the removal of an event type': [
    release('ticked'),
    { ...addition, previousVersion: release('noted', 'ticked') },
  ],
}

for (const [name, [current, options]] of Object.entries(DEPLOYS)) {
  test(`no event is missed during the deploy of ${name}`, async () => {
    assertProtected(await simulate(current, options), ['crash'])
  })
}
