import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ask, counter, smallWorld } from '../../../../../test/support/small-world.ts'
import type { Program } from '../process/process.ts'

/** A program that asks once, for so long. */
function askerOnce(answers: string[], deadlineMs: number): Program {
  return async ({ world }) => void answers.push(await ask(world, 'http://b', '/', deadlineMs))
}

/** A service that answers only once its caller has left. */
function patient(left: string[]): Program {
  return async ({ world, name }) => {
    await world.network.listen({ host: name, port: 80 }, async ({ signal }) => {
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      left.push(name)
      return { status: 200, headers: {}, body: new Uint8Array() }
    })
  }
}

test('X4: of a request that was refused no copy is served', async () => {
  const [answers, served]: [string[], string[]] = [[], []]
  const plan = ['duplicate:a>b#0', 'refused:a>b#0']
  const world = smallWorld({ a: askerOnce(answers, 500), b: counter(served) }, { plan })

  await world.run(1_000)

  assert.deepEqual([answers, served], [['HF_CALL_NOT_SENT'], []])
})

test('X4: once a copy was served, nobody is told that the request was not sent', async () => {
  const [answers, served]: [string[], string[]] = [[], []]
  const plan = ['duplicate:a>b#0', 'delay:a>b#0']
  const world = smallWorld({ a: askerOnce(answers, 5_000), b: counter(served) }, { plan })

  await world.run(150)
  world.processes.get('b')?.crash('test')
  await world.run(3_000)

  assert.deepEqual([answers, served], [['HF_CALL_LOST'], ['b#1 /']])
})

test('X3: who is reached only after the caller gave up hears of it, too', async () => {
  const left: string[] = []
  const world = smallWorld({ a: askerOnce([], 100), b: patient(left) }, { plan: ['delay:a>b#0'] })

  await world.run(3_000)

  assert.deepEqual(left, ['b#1'])
})

test('X3: who gives up while the link is cut is missed once it is whole', async () => {
  const left: string[] = []
  const world = smallWorld({ a: askerOnce([], 300), b: patient(left) })

  await world.run(100)
  world.network.links.cut('a', 'b', 1_000)
  await world.run(900)
  assert.deepEqual(left, [])
  await world.run(3_000)

  assert.deepEqual(left, ['b#1'])
})

test('X5: names of headers arrive in lower case, as Node has them', async () => {
  const seen: unknown[] = []
  const world = smallWorld({
    a: async ({ world: { network } }) => {
      const { headers } = await network.send('http://b', {
        method: 'GET',
        path: '/',
        headers: { 'Idempotency-Key': 'k' },
        body: undefined,
        signal: new AbortController().signal,
        answerBytesMax: 1_000,
      })
      seen.push(headers)
    },
    b: async ({ world: { network }, name }) => {
      await network.listen({ host: name, port: 80 }, async ({ headers }) => {
        seen.push(headers)
        return { status: 200, headers: { 'Retry-After': '2' }, body: new Uint8Array() }
      })
    },
  })

  await world.run(100)

  assert.deepEqual(seen, [{ 'idempotency-key': 'k' }, { 'retry-after': '2' }])
})
