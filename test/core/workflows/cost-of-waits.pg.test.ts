/**
 * What a run that waits again and again costs its database.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { startCountedWorker } from '../queue/counted-worker.ts'
import { holdfast } from '../../support/holdfast.ts'

const TURNS = 4

let executions = 0

/** Each result is large enough to leave the run's row. The function changes the results that it receives. */
const chat = workflow({
  name: 'chat',
  input: z.int(),
  id: () => 'a',
  events: { message: z.object({}) },
  async run(w, cycles) {
    const received: string[] = []
    executions += 1
    for (let turn = 0; turn < TURNS; turn += 1) {
      const answer = await w.step(`answer:${turn}`, () => ({
        words: [`${cycles}.${turn}`],
        padding: 'x'.repeat(7_000),
      }))
      received.push(answer.words.pop() ?? 'nothing')
      await w.wait(`message:${turn}`, 'message', { timeout: '1h', match: () => true })
      w.progress({ done: turn + 1 })
    }
    return cycles > 1 ? w.again(cycles - 1) : received.join(' ')
  },
})

async function startChat(cycles: number) {
  const rig = await startCountedWorker([], { workflows: [chat] })
  const { workflows } = holdfast.in(rig.db)
  const sent: string[] = []
  rig.process.intercept = (text, send) => (sent.push(text), send())
  executions = 0
  await workflows.start(chat, cycles)
  await rig.time.notify('workflow:chat')
  return {
    ...rig,
    countSent: (part: string): number => sent.filter((text) => text.includes(part)).length,
    progress: async () => (await workflows.get(chat, 'a'))?.progress,
    result: async () => (await workflows.get(chat, 'a'))?.result,
    async talk(turns: number): Promise<void> {
      for (let turn = 0; turn < turns; turn += 1) {
        await workflows.send(chat, 'a', 'message', {})
        await rig.time.notify('workflow:chat')
        await rig.time.advance(50)
      }
    },
  }
}

const READ_JOURNAL = 'json_agg(entry)'

test('a run neither reads its journal nor replays its function after its waits', async () => {
  await using rig = await startChat(2)

  await rig.talk(2 * TURNS)

  assert.deepEqual([rig.countSent(READ_JOURNAL), executions], [0, 2])
  assert.equal(await rig.result(), '1.0 1.1 1.2 1.3')
})

test('a function that continues after a wait still reports its progress', async () => {
  await using rig = await startChat(1)

  await rig.talk(2)

  assert.equal((await rig.progress())?.done, 2)
})

test('a wait whose timeout is far away causes no poll', async () => {
  await using rig = await startChat(1)

  await rig.talk(TURNS)

  assert.equal(rig.countSent('"wokenCount"'), 0)
})

test('a run reads its journal again once another process has written to its row', async () => {
  await using rig = await startChat(1)
  await rig.talk(1)

  // Like a repair, this replaces a result without counting as a save.
  await rig.db.query(`
    with replaced as (update hf.workflow_step set entry = replace(entry::text, '1.0', 'repaired')::json)
    update hf.job set checkpoint = (checkpoint::jsonb - 'savedBy')::json`)
  await rig.talk(TURNS - 1)

  assert.deepEqual([rig.countSent(READ_JOURNAL), executions], [1, 2])
  assert.equal(await rig.result(), 'repaired 1.1 1.2 1.3')
})
