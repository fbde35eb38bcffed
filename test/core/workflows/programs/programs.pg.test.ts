/**
 * Generated workflows run on the real engine, against a bank that keeps its own ledger.
 *
 * `program.ts` defines what is generated, `batch.ts` runs it, and the files named `*-rules.ts` say what must hold.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../../../support/level.ts'
import { WAYS } from './program.ts'
import { searchPrograms } from './search.ts'

const combine = (firsts: string[], seconds: string[]): string[] =>
  firsts.flatMap((first) => seconds.map((second) => `${first} ${second}`))

/** The least number of programs that must have been in each situation. */
const MINIMUMS: readonly (readonly [number, readonly string[]])[] = [
  [
    byLevel({ push: 1, full: 5 }),
    [
      ...combine(
        ['debit by', 'payout by', 'undo by'],
        ['step', 'single attempt', 'transaction', 'call', 'vendor call'],
      ),
      ...'debit declined, debit repeated, payout declined'.split(', '),
      ...combine(['run', 'child'], ['completed', 'compensated']),
      ...combine(['any', 'race', 'child', 'fanOut', 'sleep', 'wait'], ['ok']),
      ...combine(['send'], ['sent', 'not-started', 'too-late']),
      ...combine(['event'], ['taken', 'left over']),
      ...combine(['preview:'], ['renewed', 'retried', 'kept', 'children']),
      ...combine(['fee by'], ['step', 'single attempt', 'job', 'refunding job', 'single job']),
      ...combine(['shown'], ['none', 'stands', 'undone', 'unknown']),
      ...combine(
        ['unknown:'],
        ['rejected', 'busy', 'fail(error)', 'final', 'onFailed', 'timer due', 'child held'],
      ),
      ...combine(['unknown: settled'], ['debit', 'fee']),
      ...'again, grandchild, onFailed, large result, onCompensated, effect caught'.split(', '),
      'several payouts',
      'payout in a child',
    ],
  ],
  [
    1,
    [
      ...combine(['reason'], ['aborted', 'canceled', 'failed', 'refused', 'timeout']),
      ...combine(['cancel'], ['canceled', 'pending', 'too-late']),
      ...combine(['change false in', 'change true in'], ['release 3']),
      ...combine(
        ['run:'],
        ['assume failed', 'assume succeeded', 'assume undone', 'repeat', 'revived'],
      ),
      ...combine(['run: allowing'], ['duplicate', 'compensated', 'handled', 'canceled']),
      ...combine(['job:'], ['allowing handled']),
      ...'crash, pause, deploy, run failed, run abandoned, key expired'.split(', '),
    ],
  ],
  [
    byLevel({ push: 0, full: 1 }),
    [
      'payout repeated',
      'child caught',
      'run: correct',
      ...combine(['unknown:'], ['kept', 'canceled job', 'run failed', 'settled payout']),
      ...combine(
        ['job:'],
        ['assume failed', 'assume succeeded', 'allowing duplicate', 'allowing canceled'],
      ),
      ...combine(['run by', 'job by'], [...WAYS]),
    ],
  ],
]

/**
 * PostgreSQL's placement of rows decides the order of work that becomes ready at the same moment, so a seed can miss a
 * rare situation that it usually reaches. These small searches then follow, until each situation has occurred.
 */
const FURTHER_SEARCHES = [14, 16, 17, 19].map((seed) => ({ seed, runs: 50 }))

test('generated workflows keep every rule through faults, deploys and repairs', async (t) => {
  const counts = new Map<string, number>()
  const listMissing = () =>
    MINIMUMS.flatMap(([minimum, situations]) =>
      situations.filter((each) => (counts.get(each) ?? 0) < minimum),
    )
  for (const search of [{ seed: 4, runs: byLevel({ push: 50, full: 720 }) }, ...FURTHER_SEARCHES]) {
    const found = await searchPrograms({
      ...search,
      isReal: false,
      log: (text) => t.diagnostic(text),
    })
    for (const [situation, count] of found)
      counts.set(situation, (counts.get(situation) ?? 0) + count)
    if (listMissing().length === 0) break
  }
  assert.deepEqual(listMissing(), [])
})
