/** Runs the short cluster test with both kinds of replication, to show that its checks can pass and fail. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { scenario } from '../../examples/bank/bank.sim.ts'
import type { Result } from './report.ts'

async function runCluster(replication: Result['options']['replication']) {
  const out = join('.holdfast', `cluster-${replication}`)
  rmSync(out, { recursive: true, force: true })
  const args = ['--short', '--seed', '1', '--replication', replication, '--out', out]
  const child = spawn(process.execPath, ['test/cluster/main.ts', ...args])
  const streams = [text(child.stdout), text(child.stderr)]
  await once(child, 'exit')
  const output = (await Promise.all(streams)).join('')
  assert.ok(child.exitCode === 0 || child.exitCode === 1, output)
  const result: Result = JSON.parse(readFileSync(join(out, 'result.json'), 'utf8'))
  return { exitCode: child.exitCode, output, result }
}

test('a real cluster with asynchronous replication loses writes', async () => {
  const { exitCode, output, result } = await runCluster('async')

  assert.equal(exitCode, 1, output)
  const failed = result.violations.map(({ check }) => check)
  assert.ok(failed.includes('no acknowledged write is lost'), output)
})

test("with a quorum, the simulation's invariants hold on a real cluster under faults", async () => {
  const { exitCode, output, result } = await runCluster('quorum')

  assert.equal(exitCode, 0, output)
  assert.ok(result.failovers.length >= 2, output)
  assert.deepEqual(
    new Set(result.faults.map((fault) => fault.class)),
    new Set(['partition', 'one-way partition', 'kill -9', 'SIGSTOP', 'clock skew']),
  )
  for (const check of Object.keys({ ...scenario.always, ...scenario.finally }))
    assert.ok(result.checks.includes(check), `'${check}' was not evaluated`)
})
