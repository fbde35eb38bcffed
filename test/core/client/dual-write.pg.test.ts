/**
 * C2, in an application that uses Holdfast as a library: an order should have a job if and only if it was committed.
 * The connection of every second order is lost between its last write and its commit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Holdfast, type HoldfastTransaction, job } from 'holdfast'
import type { Client } from 'pg'
import { openApplication } from './rig.ts'

const pack = job({ name: 'pack' })

async function placeOrders(
  jobsOf: (holdfast: Holdfast, tx: Client) => Pick<HoldfastTransaction, 'jobs'>,
) {
  await using app = await openApplication()
  const holdfast = app.connect()
  await app.rows('create table orders (id int)')
  for (const id of [1, 2, 3, 4]) {
    const tx = (await app.session()).on('error', () => {})
    await tx.query(`begin; insert into orders values (${id})`)
    await jobsOf(holdfast, tx).jobs.enqueue(pack, id)
    if (id % 2 === 1) await tx.query('commit')
    else await assert.rejects(tx.query('select pg_terminate_backend(pg_backend_pid()); commit'))
  }
  return {
    ordered: (await app.rows('select id from orders order by 1')).flat(),
    enqueued: (await app.rows('select input::text::int from hf.job order by 1')).flat(),
  }
}

test('C2: a job that is enqueued beside the transaction outlives its order', async () => {
  assert.deepEqual(await placeOrders((holdfast) => holdfast), {
    ordered: [1, 3],
    enqueued: [1, 2, 3, 4],
  })
})

test('C2: a job that is enqueued in the transaction commits with its order', async () => {
  assert.deepEqual(await placeOrders((holdfast, tx) => holdfast.in(tx)), {
    ordered: [1, 3],
    enqueued: [1, 3],
  })
})
