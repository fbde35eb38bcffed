import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { readEvents, startTestSystem } from 'holdfast-dev/testing'
import { byLevel } from '../../../test/support/level.ts'
import { model, type Model } from './dependencies.ts'
import { recipe } from './system.ts'

const TURNS = byLevel({ push: 20, full: 200 })

test('the model is called once for each turn, and each action needs its own approval', async () => {
  let calls = 0
  const reply: Model['reply'] = async (_history, onToken) => {
    onToken(`Turn ${(calls += 1)}.`)
    return { text: 'Hm.', action: calls < TURNS ? 'pay' : undefined }
  }
  await using app = await startTestSystem(recipe, {
    replacements: [replace(model, () => ({ reply }))],
  })
  const as = (sub: string) => ({ headers: { authorization: `Bearer ${app.token({ sub })}` } })
  const post = (path: string, json: object, user = 'ada') =>
    app.fetch(path, { method: 'POST', json, ...as(user) })
  const decide = (turn: number, isApproved: boolean, user?: string) =>
    post('/tasks/t1/decisions', { turn, isApproved }, user)
  const progress = async () => [calls, (await app.sql('agent')`select from actions`).length]

  for await (const { data } of readEvents(await post('/tasks', { id: 't1', prompt: 'Pay.' }))) {
    assert.deepEqual(data, { token: 'Turn 1.' })
    break
  }
  assert.equal((await decide(1, true, 'eve')).status, 404)
  assert.equal((await app.fetch('/tasks/t1', as('eve'))).status, 404)
  await app.advance('1d')
  assert.deepEqual(await progress(), [1, 0])

  await decide(1, true)
  await decide(1, true)
  await app.advance('1d')
  assert.deepEqual(await progress(), [2, 1])
  const status = await app.fetch('/tasks/t1/status', as('ada'))
  assert.deepEqual(await status.json(), { status: 'waiting', turns: 2 })

  for (let turn = 2; turn < TURNS; turn += 1) await decide(turn, turn !== 2)
  const events: unknown[] = []
  for await (const { data } of readEvents(await app.fetch('/tasks/t1', as('ada'))))
    events.push(data)
  assert.deepEqual(await progress(), [TURNS, TURNS - 2])
  assert.equal(events.length, 2 * TURNS)
  assert.deepEqual(events.slice(-3), [
    { turn: TURNS - 1, action: 'pay' },
    { token: `Turn ${TURNS}.` },
    { status: 'completed' },
  ])
})

test('the workflow has at most 40 lines', () => {
  const source = readFileSync(new URL('./workflow.ts', import.meta.url), 'utf8')
  assert.ok(source.trimEnd().split('\n').length <= 40)
})
