import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { byLevel } from '../../support/level.ts'
import { runForHash } from './run-for-hash.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'

test('with faults and real SQL, a seed gives the same hash again, and another seed gives another', async () => {
  const first = await runForHash([1])
  const other = await runForHash([2])
  const again = await runForHash([1])

  assert.equal(again.traceHash, first.traceHash)
  assert.equal(again.events, first.events)
  assert.notEqual(other.traceHash, first.traceHash)
})

const OTHER_LOCALE = { TZ: 'Asia/Kathmandu', LANG: 'tr_TR.UTF-8', LC_ALL: 'tr_TR.UTF-8' }
const SMALL_HEAP = { TZ: 'America/St_Johns', NODE_OPTIONS: '--max-old-space-size=700' }

test('another process gives the same hash, regardless of earlier seeds, locale, time zone and heap size', async () => {
  await runForHash([3])
  const all = Array.from({ length: 17 }, (_, index) => index + 1)
  // The seeds of a push have all the faults below.
  const seeds = byLevel({ push: [4, 5, 12], full: all })
  const local = await runForHash(seeds, { isMultiInstance: true })

  for (const kind of [
    'connection-refused',
    'connection-reset',
    'response-corruption',
    'client-disconnect',
    'slow-link',
    'dns-misroute',
  ])
    assert.ok((local.faultsFired[kind] ?? 0) > 0, `${kind}: ${JSON.stringify(local.faultsFired)}`)
  const environments = byLevel({
    push: [{ ...SMALL_HEAP, ...OTHER_LOCALE }],
    full: [OTHER_LOCALE, SMALL_HEAP],
  })
  for (const settings of environments)
    assert.equal(await hashInChild(seeds, settings), local.traceHash)
})

/** Runs the simulation with several instances in a child process, and returns its trace hash. */
async function hashInChild(
  seeds: readonly number[],
  settings: Readonly<Record<string, string>>,
): Promise<string> {
  const script = fileURLToPath(new URL('./run-for-hash.ts', import.meta.url))
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [...NODE_FLAGS, script, seeds.join()],
    { env: { ...process.env, ...settings } },
  )
  return stdout.trim()
}

test('a violating seed is replayed with a trace that ends at the violation', async () => {
  const { violations } = await runForHash([4], { hasFailingInvariant: true })

  const [violation] = violations
  assert.equal(violation?.kind, 'always')
  assert.equal(violation.check, 'nothing is ever deposited')
  assert.match(violation.trace?.join('\n') ?? '', /violation +always: nothing is ever deposited/)
})
