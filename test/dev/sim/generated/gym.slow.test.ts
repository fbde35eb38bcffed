/**
 * Tests that a generated workload reaches every kind of entry point, and finds bugs that take time or lie behind a random value.
 */
import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import {
  command,
  contract,
  edge,
  external,
  job,
  query,
  schedule,
  service,
  sql,
  system,
  workflow,
} from 'holdfast'
import { download, serverSentEvents, watchJob, withUpload } from 'holdfast/http'
import type { Violation } from 'holdfast-dev/sim'
import { stub } from 'holdfast-dev/testing'
import { z } from 'zod'
import { openPgliteMemory } from '../../../../packages/dev/src/pglite/index.ts'
import {
  Campaign,
  encodeSequence,
  simulateEach,
  summarize,
} from '../../../../packages/dev/src/sim/index.ts'

type Bug = 'repeated-fee' | 'repeated-bonus' | 'expired-hold' | 'double-leave' | 'lost-cent'

const SEEDS_MAX = 12
const Member = z.object({ memberId: z.int32() })
const Cents = z.object({ cents: z.int32().min(100) })
const refuses = { notFound: z.object({}) }

const bank = contract('bank', {
  charge: command({ input: Cents, idempotencyKey: 'from-caller', http: { route: 'POST /' } }),
})

const gym = contract('gym', {
  join: command({ input: z.object({}), output: Member, idempotencyKey: 'from-caller' }),
  leave: command({ input: Member, refuses, idempotencyKey: 'from-caller' }),
  rent: command({ input: z.object({}), idempotencyKey: 'from-caller' }),
  refer: command({
    input: z.object({}),
    output: z.object({ jobId: z.string() }),
    idempotencyKey: 'from-caller',
  }),
  progress: query({
    input: z.object({ jobId: z.string() }),
    output: serverSentEvents(z.object({ status: z.string() })),
    http: { route: 'GET /referrals/:jobId' },
  }),
  setPhoto: command({
    input: z.object({}),
    http: { route: 'PUT /photo', upload: { maxBytes: 100, contentTypes: ['image/png'] } },
  }),
  photo: query({ input: z.object({}), output: download(), refuses, http: { route: 'GET /photo' } }),
  paid: command({
    input: Cents.extend({ id: z.string() }),
    idempotencyKey: 'from-caller',
    http: { route: 'POST /webhook', webhook: { scheme: 'stripe' } },
  }),
})

const database = sql({ migrations: new URL('./gym/', import.meta.url) })
const toBank = edge(bank, { deadline: '2s' })
const ADD_LOCKER = 'update lockers set free = free + $1'

function createWork(bug: Bug | undefined) {
  const trial = workflow(gym, database, {
    name: 'trial',
    input: Member,
    id: ({ memberId }) => `${memberId}`,
    async run(w) {
      await w.sleep('trial', '30d')
      await w.step('fee', async ({ call, idempotencyKey }) => {
        const key = bug === 'repeated-fee' ? crypto.randomUUID() : idempotencyKey
        await call(toBank.charge, { cents: 900 }, { idempotencyKey: key })
      })
    },
  })
  const rental = workflow(gym, database, {
    name: 'rental',
    input: z.object({ id: z.string() }),
    id: ({ id }) => id,
    retry: { maxDelay: '10s' },
    async run(w, { id }) {
      await w.transaction('hold', async ({ tx }) => {
        await tx.query('insert into holds (run_id) values ($1)', [id])
        await tx.query(ADD_LOCKER, [-1])
      })
      await w.call('charge', toBank.charge, { cents: 500 }, { pivot: true })
      await w.transaction('confirm', async ({ tx }) => {
        const { rows } = await tx.query('select status from holds where run_id = $1 for update', [
          id,
        ])
        if (rows[0]?.['status'] === 'expired' && bug !== 'expired-hold')
          await tx.query(ADD_LOCKER, [-1])
        await tx.query(`update holds set status = 'rented' where run_id = $1`, [id])
      })
    },
  })
  const bonus = job(gym, database, {
    name: 'bonus',
    input: z.object({}),
    async run({ transaction, complete }) {
      const pay = 'insert into payments (cents) values (-500)'
      if (bug !== 'repeated-bonus') return complete(({ tx }) => tx.defer(pay))
      return transaction(async ({ tx }) => void (await tx.query(pay)))
    },
  })
  return { trial, rental, bonus }
}

function createGym(bug?: Bug) {
  const { trial, rental, bonus } = createWork(bug)
  const own = service(gym, database, {
    uses: [toBank],
    workflows: [trial, rental],
    jobs: [bonus],
    schedules: [
      schedule({
        name: 'expire',
        cron: '*/20 * * * * *',
        run: async ({ tx }) => {
          const { rowCount } = await tx.query(
            `update holds set status = 'expired' where status = 'held' and expires_at < now()`,
          )
          if (rowCount > 0) await tx.query(ADD_LOCKER, [rowCount])
        },
      }),
    ],
    authorize: { progress: 'anyone', setPhoto: 'anyone', photo: 'anyone', paid: 'anyone' },
    handlers: {
      async join({ tx, workflows }) {
        // Nothing in the form of this code shows that it is generated.
        const code = `M-${Math.floor(Math.random() * 10_000)}`
        const { rows } = await tx.query<{ id: number }>(
          'insert into members (code) values ($1) returning id',
          [code],
        )
        const member = { memberId: rows[0]?.id ?? 0 }
        await workflows.start(trial, member)
        return member
      },
      async leave({ tx, input: { memberId }, refuse }) {
        const { rowCount } = await tx.query(
          `select from members where id = $1 and status = 'trial' ${bug === 'double-leave' ? '' : 'for update'}`,
          [memberId],
        )
        if (rowCount === 0) return refuse.notFound({})
        await tx.query(`update members set status = 'left' where id = $1`, [memberId])
        await tx.query(ADD_LOCKER, [1])
        return undefined
      },
      rent: async ({ workflows }) =>
        void (await workflows.start(rental, { id: crypto.randomUUID() })),
      refer: async ({ jobs }) => ({ jobId: (await jobs.enqueue(bonus, {}, { delay: '2h' })).id }),
      progress: ({ input }) => watchJob(bonus, input.jobId, ({ status }) => ({ status })),
      setPhoto: withUpload(
        async ({ file }) => buffer(file.stream),
        ({ tx, prepared }) => tx.defer('update members set photo = $1', [prepared]),
      ),
      async photo({ tx, refuse }) {
        const { rows } = await tx.query<{ photo: Uint8Array }>(
          'select photo from members where photo is not null',
        )
        return rows[0] ? { body: rows[0].photo, contentType: 'image/png' } : refuse.notFound({})
      },
      async paid({ tx, input: { cents } }) {
        const share = Math.floor(cents / 3)
        const last = bug === 'lost-cent' ? share : cents - 2 * share
        await tx.query('insert into payments (cents) values ($1), ($1), ($2)', [share, last])
      },
    },
  })
  return system('gym', { services: [own], external: [external(bank)] })
}

async function run(bug: Bug | undefined, seeds: readonly number[], options: object) {
  const stubs = { bank: stub(bank, { handlers: { charge: () => undefined } }) }
  const all = await simulateEach(createGym(bug), {
    stubs,
    seeds,
    postgres: openPgliteMemory,
    ...options,
  })
  return summarize(all, {}, 0)
}

test('every entry point succeeds', async () => {
  const { violations, exercised } = await run(undefined, [1], { onlyStage: 'serial' })

  assert.deepEqual(violations, [])
  const unreached = Object.entries(exercised?.operations ?? {}).filter(([, times]) => times === 0)
  assert.deepEqual(unreached, [])
  assert.equal(Object.keys(exercised?.operations ?? {}).length, 8)
})

for (const [bug, onlyStage, faults, check, evidence] of [
  [
    'repeated-fee',
    'effects',
    ['one-way-partition'],
    /^gym.join takes effect/,
    /step 'fee' of trial is lost/,
  ],
  [
    'repeated-bonus',
    'effects',
    ['crash'],
    /^gym.refer takes effect/,
    /crashes after the commit .*bonus/,
  ],
  ['expired-hold', 'effects', ['connection-refused'], /^gym.rent takes effect/, /503 for 120 s/],
  ['lost-cent', 'serial', [], /^gym.paid splits an amount/, /"cents":33/],
] as const) {
  test(`${bug} is found, and its sequence passes after the fix`, async () => {
    const campaign = new Campaign()
    let found: Violation | undefined
    for (let seed = 1; seed <= SEEDS_MAX && found === undefined; seed += 1)
      found = (await run(bug, [seed], { onlyStage, faults, campaign })).violations[0]

    assert.ok(found)
    assert.match(found.check, check)
    assert.match(found.sweep?.disturbance ?? found.evidence?.join('\n') ?? '', evidence)
    const { seed, sequence = '' } = found
    const fixed = await run(undefined, [seed], { onlyStage, faults, sequence })
    assert.deepEqual(fixed.violations, [])
  })
}

test('a race is found behind a request that stores a random value', async () => {
  const input = { memberId: '{{2.body.memberId}}' }
  const sequence = encodeSequence({
    steps: [
      { id: 1, operation: 'gym.photo', user: undefined, input: {} },
      { id: 2, operation: 'gym.join', user: undefined, input: {} },
      { id: 3, operation: 'gym.leave', user: undefined, input },
      { id: 4, operation: 'gym.leave', user: undefined, input },
    ],
    attacks: [{ stage: 'races', stepIds: [3, 4] }],
  })

  const { violations } = await run('double-leave', [1], { onlyStage: 'races', sequence })

  assert.equal(violations[0]?.check, 'gym.leave has no race')
})
