/**
 * N2: the work is done, the response is lost, and the retry charges the card again.
 *
 * A retry should get the stored response and have no further effect. A checkout service charges
 * cards while responses are lost after the commit. The two ways to pay differ in the
 * `idempotencyKey` in the card service's contract. The last tests do the same with the library.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Response } from 'express'
import { connect } from 'holdfast'
import { Pool } from 'pg'
import { freshPostgresUrl } from '../support/databases.ts'
import { send, serveExpress } from '../support/idempotent-routes.ts'
import { byLevel } from '../support/level.ts'
import { findFailure } from '../support/seeds.ts'
import { protectedSeeds } from './support/protected-seeds.ts'
import { simulatePayments } from './support/till.ts'

const faults = ['response-loss'] as const
const FAILING_SEED = 1

test('without an idempotency key, a retry after a lost response charges the card twice', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 10 }, (seeds) =>
    simulatePayments('paySwiping', { seeds, faults }),
  )

  assert.ok(violations[0]?.faults.some((name) => name.startsWith('response-loss:till>card')))
})

test('with an idempotency key, each card is charged once despite lost responses', async () => {
  const seeds = protectedSeeds(FAILING_SEED, 20)
  const { violations, faultsFired } = await simulatePayments('pay', { seeds, faults })

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['response-loss'] ?? 0) >= seeds.length / 4)
})

test('with an idempotency key, each card is charged once despite network faults and crashes', async () => {
  const { violations, faultsFired } = await simulatePayments('pay', {
    seeds: byLevel({ push: 4, full: 20 }),
    faults: [
      'response-loss',
      'request-loss',
      'duplicate',
      'delay',
      'crash',
      'partition',
      'db-connection-lost',
    ],
  })

  assert.deepEqual(violations, [])
  assert.ok(Object.keys(faultsFired).length >= 5, JSON.stringify(faultsFired))
})

/** Pays through an Express route whose first response is lost, retries, and returns the number of charges. */
async function chargesOfRoute({ isProtected }: { isProtected: boolean }): Promise<number> {
  const db = new Pool({ connectionString: await freshPostgresUrl() }).on('error', () => {})
  const holdfast = connect({ pool: db })
  await db.query('create table charges (cents int)')
  const charge = 'insert into charges values (5)'
  let requests = 0
  await using app = await serveExpress(async (target, caller) => {
    const res = target as Response
    if ((requests += 1) === 1) res.end = () => res.destroy()
    if (!isProtected) return db.query(charge).then(() => res.end())
    return holdfast.respondOnce(res, { db, caller }, async ({ tx }) => {
      await tx.query(charge)
      return { status: 200 }
    })
  })
  try {
    await assert.rejects(send(app, { key: 'o1' }))
    assert.equal((await send(app, { key: 'o1' })).status, 200)
    return (await db.query('select from charges')).rows.length
  } finally {
    await Promise.all([holdfast.close(), db.end()])
  }
}

test('a plain Express route charges the card twice after a lost response', async () => {
  assert.equal(await chargesOfRoute({ isProtected: false }), 2)
})

test('an Express route with respondOnce charges the card once despite a lost response', async () => {
  assert.equal(await chargesOfRoute({ isProtected: true }), 1)
})
