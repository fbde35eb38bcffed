/**
 * Tests that `holdfast sim --previous-version git:REV` finds failures that occur only while two
 * versions of a system run together.
 *
 * Each test edits the working tree of a repository with two services and one commit. A
 * backward-compatible change passes next to the committed version. An incompatible change fails
 * there, although the same seeds pass with one version.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { withoutHeartbeat } from '../../support/heartbeat.ts'

/** The input schema of the payments command, and the input that orders sends. */
interface Version {
  readonly input: string
  readonly sent: string
}

const COMMITTED: Version = { input: 'id: z.string()', sent: 'id: input.id' }
const RENAMED: Version = { input: 'orderId: z.string()', sent: 'orderId: input.id' }
const WIDENED: Version = {
  input: 'id: z.string(), note: z.string().optional()',
  sent: `id: input.id, note: 'x'`,
}

suite('two versions of a system together', () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-versions-')))
  const git = (...args: readonly string[]): void => {
    const identity = ['-c', 'user.name=a', '-c', 'user.email=a@b']
    execFileSync('git', ['-C', root, ...identity, ...args], { stdio: 'ignore' })
  }

  before(() => {
    mkdirSync(join(root, 'node_modules'))
    mkdirSync(join(root, 'migrations'))
    symlinkSync(realpathSync('node_modules/holdfast'), join(root, 'node_modules/holdfast'))
    symlinkSync(realpathSync('node_modules/zod'), join(root, 'node_modules/zod'))
    writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
    writeFileSync(join(root, '.gitignore'), 'node_modules\n.holdfast')
    writeFileSync(join(root, 'migrations/0001_bookings.sql'), 'create table bookings (id text)')
    write(root, COMMITTED)
    git('init', '--quiet')
    git('add', '.')
    git('commit', '--quiet', '--message', 'shop: initial commit')
  })

  after(() => rmSync(root, { recursive: true }))

  test('a renamed field passes alone but fails next to the previous version', () => {
    write(root, RENAMED)

    const alone = sim(root, [])
    const mixed = sim(root, ['--previous-version', 'git:HEAD'])

    assert.equal(alone.status, 0, alone.text)
    assert.equal(mixed.status, 1, mixed.text)
    assert.match(mixed.text, /orders>payments\.charge: HF_INPUT_INVALID/)
  })

  test('a new optional field passes next to the previous version', () => {
    write(root, WIDENED)

    const { status, text } = sim(root, ['--previous-version', 'git:HEAD'])

    assert.equal(status, 0, text)
  })

  test('an unknown revision is reported by name', () => {
    const { status, text } = sim(root, ['--previous-version', 'git:v9'])

    assert.equal(status, 2)
    assert.match(text, /revision 'v9' does not exist in this repository/)
  })

  test('a version without the git: prefix is rejected with an example', () => {
    const { status, text } = sim(root, ['--previous-version', 'v9'])

    assert.equal(status, 2)
    assert.match(
      text,
      /--previous-version must be git: followed by a branch, tag or commit, such as git:main, not 'v9'/,
    )
  })
})

function write(root: string, { input, sent }: Version): void {
  writeFileSync(
    join(root, 'system.ts'),
    `import { command, contract, edge, service, sql, system, withPrepare } from 'holdfast'
     import { z } from 'zod'
     const db = () => sql({ migrations: new URL('./migrations/', import.meta.url) })
     const payments = contract('payments', {
       charge: command({ input: z.object({ ${input} }), output: z.object({}), idempotencyKey: (i) => i.id ?? i.orderId }),
     })
     export const orders = contract('orders', {
       place: command({ input: z.object({ id: z.string() }), output: z.object({}), idempotencyKey: (i) => i.id }),
     })
     export const pay = edge(payments, { deadline: '1s' })
     export const shop = system('shop', { services: [
       service(orders, db(), { uses: [pay], handlers: {
         place: withPrepare(async ({ input, call }) => call(pay.charge, { ${sent} }), async () => ({})),
       } }),
       service(payments, db(), { handlers: { charge: async () => ({}) } }),
     ] })`,
  )
  writeFileSync(
    join(root, 'shop.sim.ts'),
    `import { orders } from './system.ts'
     export const scenario = {
       faults: [],
       workload: (w) => w.concurrently(4, async (n) => {
         await w.sleep(n * 1500 + 'ms')
         for (let tries = 0; tries < 100; tries += 1) {
           const { kind } = await w.client(orders).place.outcome({ id: 'o' + n })
           if (kind === 'ok') return
           await w.sleep('300ms')
         }
       }),
     }`,
  )
}

function sim(
  root: string,
  options: readonly string[],
): { readonly status: number | null; readonly text: string } {
  const main = new URL('../../../packages/holdfast/src/cli/main.ts', import.meta.url).pathname
  // In seed 4, payments runs the old version and orders the new one for seven seconds. Seed 5 is
  // the reverse.
  const seeds = ['--seed', '4', '--seeds', '2', '--workers', '1']
  const flags = ['--conditions=holdfast-src', main, 'sim', '.', ...seeds]
  const { status, stdout, stderr } = spawnSync(process.execPath, [...flags, ...options], {
    cwd: root,
    encoding: 'utf8',
    env: { ...process.env, NO_COLOR: '1' },
  })
  return { status, text: stdout + withoutHeartbeat(stderr) }
}
