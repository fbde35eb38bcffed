import assert from 'node:assert/strict'
import crypto from 'node:crypto'
import { test } from 'node:test'
import { nodeRandom } from 'holdfast/internal'
import { runInProcess, smallWorld } from '../../../../../../test/support/small-world.ts'

async function draw(): Promise<readonly unknown[]> {
  const values: unknown[] = []
  await smallWorld({
    a: () => {
      values.push(nodeRandom.hex(16), nodeRandom.bytes(16), nodeRandom.float(), Math.random())
    },
  }).run(10)
  return values
}

test("the IDs of Holdfast's own client depend only on the seed, and not on what ran before", async () => {
  const first = await draw()
  nodeRandom.hex(16)

  assert.equal(first.length, 4)
  assert.deepEqual(await draw(), first)
})

test('a UUID of version 7 has the simulated time, and random bits from the seed', async () => {
  const uuid = await runInProcess(() => crypto.randomUUIDv7())

  assert.match(uuid, /^019b8b74-1800-7...-[89ab]/)
  assert.equal(await runInProcess(() => crypto.randomUUIDv7()), uuid)
  assert.notEqual(await runInProcess(() => crypto.randomUUIDv7(), 2), uuid)
})

function exchange(): readonly string[] {
  const [one, other] = [crypto.createECDH('prime256v1'), crypto.createECDH('prime256v1')]
  const keys = [one.generateKeys('hex'), other.generateKeys('hex', 'compressed')] as const
  return [one.computeSecret(keys[1], 'hex', 'hex'), other.computeSecret(keys[0], 'hex', 'hex')]
}

test('the keys of an ECDH exchange come from the seed, and agree on a secret', async () => {
  const [secret] = await runInProcess(exchange)

  assert.deepEqual(await runInProcess(exchange), [secret, secret])
})
