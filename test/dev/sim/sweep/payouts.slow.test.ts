/** Sweeps `examples/payouts`, and checks the finding that the README and the guide quote. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { sweep } from 'holdfast-dev/sim'
import { scenario } from '../../../../examples/payouts/payouts.sim.ts'
import { byLevel, isFull } from '../../../support/level.ts'
import { sweepSome } from './sweep-some.ts'

/** Returns the folder of a copy with one change in `jobs.ts`. */
function copyExample(t: TestContext, from: string, to: string): string {
  mkdirSync('.holdfast', { recursive: true })
  const root = mkdtempSync('.holdfast/sweep-')
  const folder = join(root, 'payouts')
  t.after(() => rmSync(root, { recursive: true }))
  cpSync('examples/payouts', folder, { recursive: true })
  writeFileSync(
    join(folder, 'jobs.ts'),
    readFileSync('examples/payouts/jobs.ts', 'utf8').replace(from, to),
  )
  return folder
}

test('the example has no finding, and its setup has at most 25 lines', async () => {
  const wanted = byLevel({
    push: /crashes after .* the step 'pay'|the timer .* 'close-approval'/,
    full: /./,
  })
  const { findings, unchecked, unjudged, disturbances } = await sweepSome({ scenario }, wanted)

  assert.deepEqual([findings, unchecked, unjudged], [[], [], {}])
  assert.ok(disturbances.fault.run > 0 && disturbances.timeout.run > 0)
  assert.ok(
    readFileSync('examples/payouts/payouts.sim.ts', 'utf8').trimEnd().split('\n').length <= 25,
  )
})

// On a push, `replay.slow.test.ts` replays a token, and `workflows.slow.test.ts` finds this bug.
if (isFull)
  test('the quoted token replays the double payout in a worker process, with the quoted output', async (t) => {
    const folder = copyExample(t, 'cents }, idempotencyKey', 'cents }, crypto.randomUUID()')
    const quoted = ['README.md', 'docs/sweep/README.md'].flatMap((page) =>
      (
        /^FAIL a large payout[^]*?(?=\n```)/m.exec(readFileSync(page, 'utf8'))?.[0] ??
        assert.fail(page)
      ).split('\n'),
    )
    const [replay = ''] = /sweep\.\S+/.exec(quoted.join('\n')) ?? []

    await assert.rejects(
      sweep(join(folder, 'payouts.sim.ts'), { replay }),
      ({ message }: Error) => {
        const missing = quoted.filter((line) => !line.includes(replay) && !message.includes(line))
        assert.deepEqual(missing, [], message)
        return true
      },
    )
  })

test('a release that renames a step is refused, with the reason and the remedy', async (t) => {
  const previous = scenario.programs?.['app'] ?? assert.fail()
  const entry = pathToFileURL(join(copyExample(t, "'reserve'", "'debit'"), 'main.ts'))
  const programs = { app: { ...previous, entry, previousEntry: previous.entry } }

  const [finding] = (await sweepSome({ scenario: { ...scenario, programs } }, /replaces/)).findings

  assert.match(finding?.detail ?? '', /HF_WORKFLOW_RELEASE_REFUSED/)
  assert.match(finding?.detail ?? '', /has the step 'reserve', but the function asks for 'debit'/)
  assert.match(finding?.detail ?? '', /Guard the change with `w.since`/)
})
