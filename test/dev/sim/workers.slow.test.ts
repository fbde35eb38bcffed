/**
 * Tests running seeds in worker processes, which must give the same results as a single process.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { summarize } from '../../../packages/dev/src/sim/index.ts'
import { simulate } from 'holdfast-dev/sim'
import { scenario } from '../../../examples/bank/bank.sim.ts'
import { banking } from '../../../examples/bank/system.ts'
import { Workers } from '../../../packages/dev/src/cli/sim/workers.ts'
import { byLevel, isFull } from '../../support/level.ts'

const SEEDS = byLevel({ push: [1, 2], full: [1, 2, 3, 4, 5, 6] })
const folder = fileURLToPath(new URL('../../../examples/bank', import.meta.url))

const leaking = fileURLToPath(new URL('./memory-leak/memory-leak.sim.ts', import.meta.url))

async function runIn(
  count: number,
  path: string,
  seeds: readonly number[],
  { signal = new AbortController().signal, keepGoing = true } = {},
) {
  using workers = new Workers({ path }, count)
  let reported = 0
  const { results, failure } = await workers.run(seeds, {
    signal,
    keepGoing,
    onResult: () => (reported += 1),
  })
  return { results: [...results.values()], failure, reported }
}

test('result-ignores-worker-count: the trace hash does not depend on the number of processes', async () => {
  const local = await simulate(banking, { ...scenario, seeds: SEEDS })

  const { results, reported } = await runIn(2, folder, SEEDS)

  assert.equal(summarize(results, scenario, 0).traceHash, local.traceHash)
  assert.equal(reported, SEEDS.length)
})

test('result-ignores-worker-count: a search ends with the first failing seed, whichever worker finishes first', async () => {
  const { results } = await runIn(2, leaking, SEEDS, { keepGoing: false })

  assert.deepEqual(
    results.map(({ violations }) => violations[0]?.seed),
    [1],
  )
})

if (isFull)
  test('a few seeds are spread over all workers, so that --check-determinism compares processes', async () => {
    const { results } = await runIn(2, leaking, [1, 1, 1])

    assert.equal(new Set(results.map(({ violations }) => violations[0]?.detail)).size, 2)
  })

if (isFull)
  test('leaking-workers-are-replaced: a worker is replaced only after user code has leaked a lot of memory', async () => {
    const { results } = await runIn(
      1,
      leaking,
      Array.from({ length: 12 }, (_, index) => index + 1),
    )

    const processes = results.map(
      ({ violations }) => /process \d+/.exec(violations[0]?.detail ?? '')?.[0],
    )
    assert.equal(new Set(processes.slice(0, 4)).size, 1)
    assert.notEqual(processes[0], processes.at(-1))
  })

test('abort-returns-finished-runs: a run that is aborted before it starts has an empty result', async () => {
  const finished = await runIn(1, folder, SEEDS, { signal: AbortSignal.abort() })

  assert.deepEqual(finished, { results: [], failure: undefined, reported: 0 })
})
