/**
 * Tests that `holdfast map` reports each problem with its location and a fix, and never with a
 * stack trace. The CLI runs on projects that each have one problem.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { runCli } from '../../support/command-line.ts'

const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-map-command-')))
after(() => rmSync(root, { recursive: true }))
mkdirSync(join(root, 'node_modules'))
symlinkSync(realpathSync('node_modules/holdfast'), join(root, 'node_modules/holdfast'))
symlinkSync(realpathSync('node_modules/zod'), join(root, 'node_modules/zod'))
writeFileSync(join(root, 'package.json'), '{ "type": "module" }')

const holdfast = (...args: readonly string[]) => runCli(args, {}, root)

/** Writes a project with the contracts a, b and c and the given services. */
function writeProject(name: string, services: string): string {
  mkdirSync(join(root, name), { recursive: true })
  writeFileSync(
    join(root, name, 'system.ts'),
    `import { withPrepare } from 'holdfast'
import { contract, edge, query, service, sql, system } from 'holdfast/services'
     import { z } from 'zod'
     const one = z.object({})
     const get = (of: string) =>
       contract(of, { get: query({ input: one, output: one, http: { route: \`GET /\${of}\` } }) })
     const [a, b, c] = ['a', 'b', 'c'].map(get)
     const db = (of: string) => sql({ migrations: new URL(of, 'file:///') })
     const calls = (...to: object[]) => ({
       uses: to.map((each) => edge(each, { deadline: '1s' })),
       authorize: { get: 'anyone' },
       handlers: { get: withPrepare(async () => {}, () => ({})) },
     })
     export const shop = system('shop', { services: [${services}] })`,
  )
  return name
}

const chain = `service(a, db('a'), calls(b)), service(b, db('b'), calls(c)), service(c, db('c'), calls())`

test('a chain within its limits is printed, with exit code 0', async () => {
  const { code, out } = await holdfast('map', writeProject('chain', chain), '--max-depth', '2')

  assert.equal(code, 0)
  assert.match(out, /a +==get==> +b +deadline 1 s, up to 3 attempts/)
})

test('an exceeded limit is reported with the offending path', async () => {
  const { code, errors } = await holdfast(
    'map',
    writeProject('chain', chain),
    '--max-amplification=3',
    '--max-latency=500ms',
    '--max-depth=1',
    '--require-availability=99.9',
  )

  assert.equal(code, 1)
  assert.match(
    errors,
    /amplification {2}a\.get: one request can become 9 requests \(limit 3\): a\.get >/,
  )
  assert.match(errors, /latency {2}a\.get: worst-case latency is 1 s \(limit 500 ms\): a\.get >/)
  assert.match(errors, /depth {2}a\.get: call depth is 2 calls \(limit 1\): a\.get > b\.get/)
  assert.match(errors, /availability {2}a\.get: availability is 99\.40 %/)
})

test('a cycle is reported with its path', async () => {
  const loop = `service(a, db('a'), calls(b)), service(b, db('b'), calls(a))`
  const { code, out } = await holdfast('map', writeProject('loop', loop))

  assert.equal(code, 1)
  assert.match(out, /error cycle {2}a\.get > b\.get > a\.get is a cycle of synchronous calls/)
})

test('an edge to a contract outside the system is reported, and no map is printed', async () => {
  const { code, out, errors } = await holdfast(
    'map',
    writeProject('lost', `service(a, db('a'), calls(b))`),
  )

  assert.deepEqual([code, out], [2, ''])
  assert.match(errors, /HF_DECLARATION_INVALID .*'a' .*'b'/)
  assert.match(errors, /fix/)
})

test('two services that share a database are reported', async () => {
  const shared = `service(a, db('main'), calls()), service(b, db('main'), calls())`
  const { code, out } = await holdfast('map', writeProject('shared', shared))

  assert.equal(code, 1)
  assert.match(out, /error shared-database {2}db\(a\+b\): a and b share a database/)
})

test('a truncated trace file is reported with its line', async () => {
  writeFileSync(join(root, 'cut.json'), '{"resourceSpans":[]}\n{"resourceSpans":[{"scope')
  const { code, out, errors } = await holdfast('map', '--from-otlp', 'cut.json')

  assert.deepEqual([code, out], [3, ''])
  assert.match(errors, /HF_TRACES_INVALID .*cut\.json, line 2: .*truncated JSON/)
})

test('an invalid number, capacity or combination of flags is rejected by name', async () => {
  const at = writeProject('chain', chain)
  const wrong = [
    [['--from-otlp', 'no.json', '--svg', 'map.svg'], /--svg cannot be used with --from-otlp/],
    [['--from-otlp', 'no.json', '--max-depth', '3'], /--max-depth cannot be used with --from-otlp/],
    [
      ['--diff', 'HEAD', '--svg', 'map.svg'],
      /--svg cannot be used with --diff.*\n.*once with --diff/,
    ],
    [['--rate', 'often'], /--rate must be a number/],
    [['--capacity', '90'], /--capacity 90 is missing a service name/],
    [['--rate', '1', '--capacity', 'd=90'], /'d' is not a service in this system/],
  ] as const

  for (const [options, pattern] of wrong) {
    const { code, errors } = await holdfast('map', at, ...options)
    assert.deepEqual([code, pattern.test(errors)], [2, true], errors)
  }
})
