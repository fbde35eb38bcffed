/**
 * The command line printed the counts of a fan-out's children, but the application could not read them.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { range } from '../../../conformance/work-queue/rig.ts'
import { collect, openWatchRig } from '../rig.ts'

/** The first seven rows end at once, and each of the others ten seconds after the one before it. */
const row = job({
  name: 'row',
  input: z.int(),
  run({ input, attempt, retryAfter, fail }) {
    if (input === 0) return fail('It is empty.')
    return input >= 7 && attempt === 1 ? retryAfter((input - 6) * 10_000) : undefined
  },
})

const ITEMS = {
  array: range(10),
  function: ({ after = -1 }: { readonly after: number | undefined }) => range(10).slice(after + 1),
}

for (const [kind, items] of Object.entries(ITEMS))
  test(`a fan-out over an ${kind === 'array' ? kind : 'open list'} counts its ended children`, async () => {
    await using rig = await openWatchRig()
    const load = workflow({
      name: 'load',
      input: z.string(),
      id: (id) => id,
      async run(w, id) {
        if (id === 'own') w.progress({ done: 1 })
        await w.fanOut('rows', row, { items, maxFailures: Infinity })
      },
    })
    await rig.addWorker({ jobs: [row], workflows: [load] })
    for (const id of ['a', 'own']) await rig.workflows.start(load, id)
    await rig.time.advance(1_000, 4)
    assert.deepEqual((await rig.workflows.get(load, 'a'))?.progress, { done: 7, total: 10 })
    assert.deepEqual((await rig.workflows.get(load, 'own'))?.progress, { done: 1 })

    const { events, ended } = collect(rig.client.workflows.watch(load, 'a'))
    await rig.time.advanceThrough(ended)
    const counts = events.flatMap((each) => (each.type === 'progress' ? each.progress?.done : []))
    assert.deepEqual([...new Set(counts)], [7, 8, 9, 10])
  })
