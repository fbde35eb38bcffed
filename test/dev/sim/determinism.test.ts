import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { runForHash } from './run-for-hash.ts'

test('the same seeds give the same hash in one process, with faults and real SQL', async () => {
  const first = await runForHash([1, 2, 3])
  const again = await runForHash([1, 2, 3])

  assert.equal(again.traceHash, first.traceHash)
  assert.equal(again.events, first.events)
})

test('another process gives the same hash, regardless of which seeds ran earlier', async () => {
  await runForHash([3])
  const local = await runForHash([2])

  assert.equal(await hashInChild('2'), local.traceHash)
})

test('three processes give the same hash with several instances, CPU costs and connection faults', async () => {
  const seeds = Array.from({ length: 17 }, (_, index) => index + 1)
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
  assert.equal(await hashInChild(seeds.join(), 'multi-instance'), local.traceHash)
  assert.equal(await hashInChild(seeds.join(), 'multi-instance'), local.traceHash)
})

test('a different locale, time zone or heap size gives the same hash', async () => {
  const local = await runForHash([1, 2])
  const otherLocale = { TZ: 'Asia/Kathmandu', LANG: 'tr_TR.UTF-8', LC_ALL: 'tr_TR.UTF-8' }
  const smallHeap = {
    TZ: 'America/St_Johns',
    NODE_OPTIONS: '--max-old-space-size=700',
  }

  assert.equal(await hashInChildWithEnv(otherLocale, '1,2'), local.traceHash)
  assert.equal(await hashInChildWithEnv(smallHeap, '1,2'), local.traceHash)
})

/** Runs the simulation in a child process and returns its trace hash. */
async function hashInChild(...args: readonly string[]): Promise<string> {
  return hashInChildWithEnv({}, ...args)
}

async function hashInChildWithEnv(
  settings: Readonly<Record<string, string>>,
  ...args: readonly string[]
): Promise<string> {
  const script = fileURLToPath(new URL('./run-for-hash.ts', import.meta.url))
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--conditions=holdfast-src', script, ...args],
    { env: { ...process.env, ...settings } },
  )
  return stdout.trim()
}

test('another seed gives another hash', async () => {
  assert.notEqual((await runForHash([1])).traceHash, (await runForHash([2])).traceHash)
})

test('a violating seed is replayed with a trace that ends at the violation', async () => {
  const { violations } = await runForHash([4], { hasFailingInvariant: true })

  const [violation] = violations
  assert.equal(violation?.kind, 'always')
  assert.equal(violation.check, 'nothing is ever deposited')
  assert.match(violation.trace?.join('\n') ?? '', /violation +always: nothing is ever deposited/)
})
