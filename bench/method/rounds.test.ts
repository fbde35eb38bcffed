import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Benchmark, Subject } from './benchmark.ts'
import { runRounds, selectSubjects } from './rounds.ts'

/** A subject that reports the given values in order, fails when they run out, and logs its samples and its stop. */
function subject(name: string, values: number[], log: string[] = []): Subject {
  return {
    name,
    role: 'other',
    async start(resources) {
      resources.defer(() => void log.push(`stop ${name}`))
      return async () => {
        log.push(name)
        const ms = values.shift()
        if (ms === undefined) throw new Error('No values are left.')
        return { ms }
      }
    },
  }
}

function benchmark(subjects: readonly Subject[], samplesPerRound = 1): Benchmark {
  const metrics = [{ name: 'ms', unit: 'ms', better: 'lower' }] as const
  return { description: '', metrics, subjects, samplesPerRound, usesPeers: false }
}

const ignore = (): void => {}

test('subjects are sampled in alternating order and then stopped', async () => {
  const log: string[] = []

  await runRounds(
    benchmark([subject('a', [1, 1, 1], log), subject('b', [1, 1, 1], log)]),
    3,
    ignore,
  )

  assert.deepEqual(log, ['a', 'b', 'b', 'a', 'a', 'b', 'stop b', 'stop a'])
})

test('the value of a round is the median of its samples', async () => {
  const run = await runRounds(benchmark([subject('a', [9, 1, 2, 5, 70, 6])], 3), 2, ignore)

  assert.deepEqual(run.subjects[0]?.values, { ms: [2, 6] })
})

test('a failing subject fails the run and all subjects are stopped', async () => {
  const log: string[] = []
  const subjects = [subject('a', [1], log), subject('b', [], log)]

  await assert.rejects(runRounds(benchmark(subjects), 1, ignore), /Subject 'b' failed/)

  assert.deepEqual(log.slice(-2), ['stop b', 'stop a'])
})

test('a value that is not a finite number fails the run', async () => {
  const run = runRounds(benchmark([subject('a', [Number.NaN])]), 1, ignore)

  await assert.rejects(run, /'a' reported ms = NaN/)
})

test('--only selects subjects by name or substring, and rejects a filter that matches none', () => {
  const all = benchmark(
    ['holdfast', 'holdfast, telemetry', 'fastify'].map((name) => subject(name, [])),
  )

  const names = selectSubjects(all, ['hold']).subjects.map(({ name }) => name)

  assert.deepEqual(names, ['holdfast', 'holdfast, telemetry'])
  assert.equal(selectSubjects(all, ['holdfast']).subjects.length, 1)
  assert.throws(() => selectSubjects(all, ['hold', 'koa']), /'koa' matches no subject/)
})
