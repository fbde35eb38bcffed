/**
 * Runs `holdfast conform` on the Python service of `examples/interop`, and on broken variants of it.
 *
 * On a push, `test/dev/wire/rules.test.ts` checks which rules each mistake fails.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { spawnCli } from '../support/command-line.ts'
import { rulesWith } from '../support/handwritten-service.ts'
import { startLoyalty } from '../support/python-service.ts'
import { project } from '../support/sim-project.ts'

async function conform(
  t: TestContext,
  flags: readonly string[],
  patch?: readonly [string, string],
) {
  const HOLDFAST_DIR = fileURLToPath((await project(t, {})).url('.'))
  const origin = await startLoyalty(t, await ensureCertificates(HOLDFAST_DIR, ['loyalty']), patch)
  return spawnCli(['conform', origin, 'examples/interop', ...flags], { HOLDFAST_DIR })
}

test('the Python service passes every rule', async (t) => {
  const { code, out, errors } = await conform(t, [])

  assert.equal(code, 0, out + errors)
  assert.match(out, /loyalty: 25 passed, 0 failed, 0 not observed, 0 skipped/)
})

const VARIANTS = [
  [
    'repeats the effect, but returns the stored response',
    ['if call:\n', 'if call:\n        add_points(db, order["customer"], -order["points"])\n'],
    ['duplicate-key', 'concurrent-key'],
    /a repeat of the first left 3 effects instead of 2/,
  ],
  [
    'forgets a compensation that arrives first',
    ['save_call(db, order, status, None,', 'call and save_call(db, order, status, None,'],
    ['overtaking-compensation'],
    /a call that arrived after its compensation left 1 effect instead of 0/,
  ],
  [
    'applies a redelivered event',
    ['if is_new and', 'if'],
    ['redelivered-event', 'concurrent-event', 'event-batch'],
    /8 concurrent copies of request 1 left 8 effects instead of 1/,
  ],
  [
    'commits after the deadline',
    ['if time.monotonic() >= deadline:', 'if False:'],
    ['expired-deadline'],
    /whose body took 1500 ms, left 1 effect instead of 0/,
  ],
] as const

for (const [fault, patch, rules, detail] of VARIANTS) {
  test(`the check names the fault of a variant that ${fault}`, async (t) => {
    // Whether a forgotten compensation also fails this rule depends on which request wins.
    const { code, out, errors } = await conform(
      t,
      ['--json', '--skip', 'concurrent-compensation'],
      patch,
    )

    assert.equal(code, 1, out + errors)
    assert.deepEqual(rulesWith('failed', JSON.parse(out).results), rules)
    assert.match(out, detail)
  })
}
