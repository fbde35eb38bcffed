/**
 * An agent of 10,000 steps with results of 4 KB, on real workers with a heap of 512 MB. A test of the planner guards
 * the cost of a late step with a count.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { on, once } from 'node:events'
import { test } from 'node:test'
import { connect } from 'holdfast'
import { freshPostgresUrl } from '../support/databases.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { declareAgent, type Report } from './long-agent.ts'

const TURNS = 10_000
const KILLS = [1_100, 2_000, 2_800, 3_600, 4_400, 5_800, 6_600, 7_400, 8_200, 9_000]
const DEPLOY = 5_000

test('an agent survives ten kills and a deploy, and its late steps cost about as much as its first', async (t) => {
  const url = await freshPostgresUrl('workflows')
  const client = connect({ environment: { DATABASE_URL: url } })
  t.after(() => client.close())
  const agent = declareAgent(1)
  await client.workflows.start(agent, TURNS)
  const reports = new Map<number, Report>()

  for (const stop of [...KILLS, DEPLOY, TURNS].toSorted((one, other) => one - other)) {
    const child = fork(new URL('long-agent.ts', import.meta.url), [stop > DEPLOY ? '2' : '1'], {
      execArgv: [...NODE_FLAGS, '--max-old-space-size=512'],
      env: { ...process.env, DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
    })
    t.after(() => child.kill('SIGKILL'))
    const exited = once(child, 'exit')
    for await (const [report] of on(child, 'message', { close: ['exit'] })) {
      reports.set(report.turn, report)
      if (report.turn === stop) break
      child.send('continue')
    }
    assert.ok(reports.has(stop), `the worker has ended before turn ${stop}`)
    if (stop === TURNS) {
      child.send('continue')
      break
    }
    child.kill(stop === DEPLOY ? 'SIGTERM' : 'SIGKILL')
    if (stop === DEPLOY) child.send('continue', () => child.disconnect())
    await exited
  }

  const run = await client.workflows.wait(agent, 'a', { timeout: '5m' })
  assert.deepEqual(run?.result, { moderated: 50, isIntact: true })
  const cpuMsFrom = (turn: number): number =>
    (reports.get(turn + 1_000)?.cpuMs ?? NaN) - (reports.get(turn)?.cpuMs ?? NaN)
  const [firstMs, lastMs] = [cpuMsFrom(0), cpuMsFrom(TURNS - 1_000)]
  const heapMb = Math.max(...reports.values().map((each) => each.heapMb))
  const startMs = reports.get(TURNS - 1_000)?.cpuMs
  t.diagnostic(JSON.stringify({ firstMs, lastMs, startMs, heapMb }))
  assert.ok(lastMs <= 2 * firstMs)
})
