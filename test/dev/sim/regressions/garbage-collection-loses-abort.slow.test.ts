/**
 * About one run in fifty of the market differed, because a collection removed a stub that waited for an abort.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'

test('a signal that follows another one aborts after a garbage collection', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage: () => void = runInNewContext('gc')
  const aborted: string[] = []
  const follow = (signal: AbortSignal): void => {
    new Request('http://provider', { signal }).signal.addEventListener('abort', () =>
      aborted.push('request'),
    )
    AbortSignal.any([signal]).addEventListener('abort', () => aborted.push('any'))
  }

  const { violations } = await simulate(system('empty', { services: [] }), {
    seeds: 1,
    faults: [],
    allow: { emptyWorkload: true },
    workload: async (w) => {
      const controller = new AbortController()
      follow(controller.signal)
      await w.sleep('1s')
      collectGarbage()
      controller.abort()
    },
  })

  assert.deepEqual([violations, aborted], [[], ['request', 'any']])
})
