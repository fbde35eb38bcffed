import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { job } from 'holdfast'
import { z } from 'zod'
import { engines } from '../../support/databases.ts'
import { JobRig } from './rig.ts'

for (const engine of engines)
  test(`the key, each attempt and onFailed get the same random default, on ${engine.name}`, async () => {
    const seen: string[] = []
    const charge = job({
      name: 'charge',
      input: z
        .object({ id: z.string().default(() => randomUUID()) })
        .transform(({ id }) => `charge-${id}`),
      key(input) {
        seen.push(input)
        return input
      },
      retry: ['1ms'],
      run({ input }) {
        seen.push(input)
        throw new Error('declined')
      },
      onFailed: ({ input }) => void seen.push(input),
    })
    await using rig = await JobRig.open(engine, { jobs: [charge] })

    await rig.enqueue(charge, {})
    // The key is computed for the enqueue and before each attempt.
    await rig.time.advanceUntil(async () => seen.length === 6)

    assert.equal(new Set(seen).size, 1)
  })
