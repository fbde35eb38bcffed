import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { locks } from 'node:worker_threads'
import { smallWorld } from '../../../../../../test/support/small-world.ts'
import { EPOCH_MS, type ProcessMain } from '../../kernel/process.ts'

test('a lock excludes only the requests of its own process, and a crash releases it', async () => {
  const grants: string[] = []
  const main: ProcessMain = ({ name }) => {
    for (const holdMs of [10, 1_000]) {
      void locks.request('key', async (lock) => {
        grants.push(`${name} ${lock?.name} ${Date.now() - EPOCH_MS}`)
        await sleep(holdMs)
      })
    }
  }
  const world = smallWorld({ a: main, b: main })

  await world.run(50)
  for (const each of world.processes.values()) each.crash('test')
  await world.run(1)

  assert.deepEqual(grants.toSorted(), ['a#1 key 0', 'a#1 key 10', 'b#1 key 0', 'b#1 key 10'])
  assert.deepEqual(await locks.query(), { held: [], pending: [] })
})
