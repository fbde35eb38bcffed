/**
 * Tests running seeds in worker processes, which must give the same results as a single process.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type SeedResult, summarize } from '../../../packages/dev/src/sim/index.ts'
import { simulate } from 'holdfast-dev/sim'
import { scenario } from '../../../examples/bank/bank.sim.ts'
import { banking } from '../../../examples/bank/system.ts'
import { runInWorkers, resultsOf } from '../../../packages/dev/src/cli/sim/workers.ts'

const SEEDS = [1, 2, 3, 4, 5, 6]
const folder = fileURLToPath(new URL('../../../examples/bank', import.meta.url))

test('R1: the trace hash does not depend on the number of processes', async () => {
  const reported: SeedResult[] = []
  const local = await simulate(banking, { ...scenario, seeds: SEEDS })

  const finished = await runInWorkers({
    path: folder,
    seeds: SEEDS,
    workers: 2,
    signal: new AbortController().signal,
    onProgress: (some) => void reported.push(...some),
  })

  assert.equal(summarize(resultsOf(finished), scenario, 0).traceHash, local.traceHash)
  assert.equal(reported.length, SEEDS.length)
})

test('a few seeds are spread over all workers, so that --check-determinism compares processes', async () => {
  const finished = await runInWorkers({
    path: fileURLToPath(new URL('./memory-leak/memory-leak.sim.ts', import.meta.url)),
    seeds: [1, 1, 1],
    workers: 2,
    signal: new AbortController().signal,
    onProgress: () => undefined,
  })

  const processes = resultsOf(finished).map(({ violations }) => violations[0]?.detail)
  assert.equal(new Set(processes).size, 2)
})

test('R2: a worker is replaced only after user code has leaked a lot of memory', async () => {
  const finished = await runInWorkers({
    path: fileURLToPath(new URL('./memory-leak/memory-leak.sim.ts', import.meta.url)),
    seeds: Array.from({ length: 15 }, (_, index) => index + 1),
    workers: 1,
    signal: new AbortController().signal,
    onProgress: () => undefined,
  })

  const processes = resultsOf(finished).map(
    ({ violations }) => /process \d+/.exec(violations[0]?.detail ?? '')?.[0],
  )
  const [first, last] = [processes[0], processes[10]]
  assert.notEqual(first, last)
  assert.deepEqual(processes, [...Array(10).fill(first), ...Array(5).fill(last)])
})

test('R3: a run that is aborted before it starts has an empty result', async () => {
  const { each, failure } = await runInWorkers({
    path: folder,
    seeds: SEEDS,
    workers: 1,
    signal: AbortSignal.abort(),
    onProgress: () => undefined,
  })

  assert.deepEqual({ each, failure }, { each: [], failure: undefined })
})
