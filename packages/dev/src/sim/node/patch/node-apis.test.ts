/**
 * Checks that every global and built-in export of Node.js is classified, and that the patches do what the lists say.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { fileURLToPath } from 'node:url'
import { test } from 'node:test'
import { HARMLESS } from '../../../../../../test/support/node-apis/harmless.ts'
import {
  findOwner,
  SOURCES,
  type Treatments,
} from '../../../../../../test/support/node-apis/sources.ts'
import { smallWorld } from '../../../../../../test/support/small-world.ts'
import { installGlobals, listPatches } from './install.ts'

const LISTER = new URL('../../../../../../test/support/node-apis/list.ts', import.meta.url)

/** The names in the running Node.js, such as `node:fs open`. */
const existing = Object.entries<readonly string[]>(
  JSON.parse(
    execFileSync(process.execPath, ['--no-warnings', fileURLToPath(LISTER)], { encoding: 'utf8' }),
  ),
).flatMap(([owner, keys]) => keys.map((key) => `${owner} ${key}`))

function expand(owner: string, keys = ''): readonly string[] {
  return (keys.match(/\S+/g) ?? []).map((key) => `${owner} ${key}`)
}

function listTreated(treatment: keyof Treatments): readonly string[] {
  return Object.entries(SOURCES)
    .flatMap(([owner, treatments]) => expand(owner, treatments[treatment]))
    .filter((name) => existing.includes(name))
}

function resolve(name: string): readonly [owner: object, key: string] {
  const [owner = '', key = ''] = name.split(' ')
  return [findOwner(owner) ?? {}, key]
}

function listPatched(): readonly string[] {
  const patches = listPatches()
  // Loading some of the other modules would print a warning.
  const keys = new Set([...patches.map(({ key }) => key), 'lchmod', 'lchmodSync'])
  const candidates = existing.filter((name) => keys.has(name.split(' ')[1] ?? ''))
  return candidates.filter((name) => {
    const [owner, key] = resolve(name)
    const isPatched = patches.some(
      (patch) => patch.key === key && [owner, Object.getPrototypeOf(owner)].includes(patch.target),
    )
    // `lchmod` is `undefined` except on macOS.
    return isPatched || (key.startsWith('lchmod') && Reflect.get(owner, key) === undefined)
  })
}

test('every global and built-in export of Node.js is classified, and only once', () => {
  const classified = [
    ...Object.entries(HARMLESS).flatMap(([owner, keys]) => expand(owner, keys)),
    ...Object.entries(SOURCES).flatMap(([owner, treatments]) =>
      expand(owner, Object.values(treatments).join(' ')),
    ),
  ]
  const unknown = [...new Set(existing).difference(new Set(classified))]

  assert.ok(
    unknown.length === 0,
    `Node.js ${process.version} has names that are not classified:\n  ${unknown.join('\n  ')}\n` +
      'If a name is a source of time, randomness or I/O, replace or refuse it in packages/dev/src/sim/node/patch, and ' +
      'add it to test/support/node-apis/sources.ts. Time and randomness also need a trap in packages/dev/src/traps. ' +
      'Add any other name to test/support/node-apis/harmless.ts.',
  )
  assert.deepEqual(
    classified.filter((name, index) => classified.indexOf(name) !== index),
    [],
  )
})

test('exactly the names that are classified as replaced or refused have a patch', () => {
  assert.deepEqual(
    new Set(listPatched()),
    new Set([...listTreated('replaced'), ...listTreated('refused')]),
  )
})

const noop = (): void => {}

/** Arguments that Node.js rejects, so that a call has no effect if its patch is broken. */
const INVALID_ARGUMENTS = [Symbol('invalid')]

/** The functions that are refused only with some arguments. */
const REFUSED_ARGUMENTS: Readonly<Record<string, readonly unknown[]>> = {
  'node:crypto createDiffieHellman': [0],
  'node:crypto DiffieHellman': [0],
  'node:fs openSync': ['/nowhere/file', 'w'],
  'node:http setGlobalProxyFromEnv': [{ http_proxy: 'invalid' }],
  'node:perf_hooks createSlidingWindowHistogram': [{ chunkDuration: 1 }],
}

/** Calls the function or constructor in a simulated process, and returns whether that was reported. */
async function isReported(name: string, args: readonly unknown[]): Promise<boolean> {
  const [owner, key] = resolve(name)
  if (Reflect.get(owner, key) === undefined) return true
  let result: { close?(): void; next?(): Promise<unknown>; port1?: MessagePort } | undefined
  const world = smallWorld({
    a: async () => {
      const subject: Function = Reflect.get(owner, key)
      result = /^[A-Z]/.test(key) ? Reflect.construct(subject, args) : subject.apply(owner, args)
      await (result?.next?.() ?? result)
    },
  })
  await world.run(1)
  result?.close?.()
  result?.port1?.close()
  return world.violations.some((each) => each.startsWith('unsimulated-io'))
}

test('each name that is classified as refused fails the run', async () => {
  const patched = listPatched()

  for (const name of listTreated('refused')) {
    assert.ok(patched.includes(name), name)
    assert.ok(await isReported(name, REFUSED_ARGUMENTS[name] ?? INVALID_ARGUMENTS), name)
  }
})

test('each name that is classified as detected fails the run', async (t) => {
  const file = import.meta.filename
  const closed = 2 ** 30
  const aborter = new AbortController()
  t.after(() => {
    aborter.abort()
    process.getBuiltinModule('node:fs').unwatchFile(file)
  })
  const argumentsByKey: Readonly<Record<string, readonly unknown[]>> = {
    glob: [`${file}*`, {}, noop],
    read: [closed, noop],
    readv: [closed, [Buffer.alloc(1)], noop],
    writev: [closed, [Buffer.alloc(1)], noop],
    readlink: [file, noop],
    statfs: [file, noop],
    watch: [file, { signal: aborter.signal }],
    watchFile: [file, noop],
  }

  for (const name of listTreated('detected'))
    assert.ok(await isReported(name, argumentsByKey[resolve(name)[1]] ?? [closed, noop]), name)
})

test('the patches can be installed on a Node.js that lacks the newer names', (t) => {
  const newer = [
    'globalThis Temporal',
    'globalThis sessionStorage',
    'node:crypto randomUUIDv7',
    'node:fs mkstempSync',
    'node:net BoundSocket',
    'node:perf_hooks createSlidingWindowHistogram',
    'node:util throttle',
    'node:v8 startHeapProfile',
    'node:zlib ZipEntry',
    'node:zlib ZipFile',
  ].map(resolve)
  const originals = newer.map(([owner, key]) => Object.getOwnPropertyDescriptor(owner, key))
  t.after(() => {
    for (const [index, [owner, key]] of newer.entries()) {
      const original = originals[index]
      if (original !== undefined) Object.defineProperty(owner, key, original)
    }
    syncBuiltinESMExports()
  })
  for (const [owner, key] of newer) Reflect.deleteProperty(owner, key)

  const restore = installGlobals()
  const added = newer.filter(([owner, key]) => key in owner)
  restore()

  assert.deepEqual(added, [])
})
