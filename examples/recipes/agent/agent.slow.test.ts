import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { agent } from './agent.ts'
import { model, reply } from './model.ts'

const migrations = new URL('./migrations/', import.meta.url)
const start = () => startTestSystem({ workflows: [agent], migrations })

test('the model is called once for each turn, and each refund needs its own approval', async (t) => {
  const orders = ['o1', 'o2', undefined]
  const calls = t.mock.method(model, 'doStream', async () => reply(['Hm', '. '], orders.shift()))
  await using app = await start()
  const decide = (callId: string, isApproved: boolean) =>
    app.workflows.send(agent, 'c1', 'decision', { callId, isApproved })
  const progress = async () => {
    await app.advance('1d')
    return [calls.mock.callCount(), await app.sql('worker')`select * from refunds`]
  }

  await app.workflows.start(agent, { id: 'c1', prompt: 'Refund my orders.' })
  assert.deepEqual(await progress(), [1, []])
  await decide('call-o1', true)
  await decide('call-o1', true)
  assert.deepEqual(await progress(), [2, [{ order_id: 'o1' }]])
  await decide('call-o2', false)

  let text = ''
  for await (const event of app.workflows.watch(agent, 'c1')) {
    if (event.type === 'output') text += event.value.callId ?? event.value.text
    if (event.type === 'end') text += event.status
  }
  assert.equal(text, 'Hm. call-o1Hm. call-o2Hm. completed')
  assert.deepEqual(await progress(), [3, [{ order_id: 'o1' }]])
})

test('a tenant that has used up its quota waits, and another does not', async (t) => {
  const calls = t.mock.method(model, 'doStream', async () => reply(['Hello.']))
  await using app = await start()
  for (let n = 0; n < 22; n += 1)
    await app.workflows.start(agent, { id: `c${n}`, prompt: 'Hi.' }, { tenant: 'busy' })
  await app.workflows.start(agent, { id: 'c0', prompt: 'Hi.' }, { tenant: 'quiet' })

  await app.advance('30s')
  assert.equal(calls.mock.callCount(), 21)
  await app.advance('1m')
  assert.equal(calls.mock.callCount(), 23)
})

test('a model that keeps failing fails the run', async (t) => {
  t.mock.method(model, 'doStream', () => Promise.reject(new Error('Overloaded.')))
  await using app = await startTestSystem(
    { workflows: [agent], migrations },
    { allow: { errors: [{ operation: 'worker:agent/model', error: /Overloaded/ }] } },
  )
  await app.workflows.start(agent, { id: 'c1', prompt: 'Hi.' })
  await app.advance('1h')

  assert.equal((await app.workflows.get(agent, 'c1'))?.status, 'failed')
})

test('the agent has at most 60 lines', () => {
  const source = readFileSync(new URL('./agent.ts', import.meta.url), 'utf8')
  assert.ok(source.trimEnd().split('\n').length <= 60)
})
