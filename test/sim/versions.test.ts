/**
 * Goal: `holdfast sim --previous-version git:REV` finds what breaks only while two versions of a system run together.
 * Method: a repository with two services and one commit is changed on disk. The same seeds pass alone;
 * beside the committed version, the change that both versions understand passes, the other one fails.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'

/** The command that payments understands, and what orders sends. */
interface Plan {
  readonly input: string
  readonly sent: string
}

const COMMITTED: Plan = { input: 'id: z.string()', sent: 'id: input.id' }
const RENAMED: Plan = { input: 'orderId: z.string()', sent: 'orderId: input.id' }
const WIDENED: Plan = {
  input: 'id: z.string(), note: z.string().optional()',
  sent: `id: input.id, note: 'x'`,
}

suite('two versions of a system together', () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-versions-')))
  const git = (...args: readonly string[]): void => {
    const who = ['-c', 'user.name=a', '-c', 'user.email=a@b']
    execFileSync('git', ['-C', root, ...who, ...args], { stdio: 'ignore' })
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
    git('commit', '--quiet', '--message', 'shop: it sells')
  })

  after(() => rmSync(root, { recursive: true }))

  test('a renamed field fails beside the version that has the old name, and not alone', () => {
    write(root, RENAMED)

    const alone = sim(root, [])
    const together = sim(root, ['--previous-version', 'git:HEAD'])

    assert.equal(alone.status, 0, alone.text)
    assert.equal(together.status, 1, together.text)
    assert.match(together.text, /orders>payments\.charge: HF_INPUT_INVALID/)
  })

  test('a new optional field passes beside the version that does not know it', () => {
    write(root, WIDENED)

    const { status, text } = sim(root, ['--previous-version', 'git:HEAD'])

    assert.equal(status, 0, text)
  })

  test('a revision that is not there is named', () => {
    const { status, text } = sim(root, ['--previous-version', 'git:v9'])

    assert.equal(status, 2)
    assert.match(text, /revision 'v9' does not exist in this repository/)
  })

  test('a version that is not of git is refused with an example', () => {
    const { status, text } = sim(root, ['--previous-version', 'v9'])

    assert.equal(status, 2)
    assert.match(text, /--previous-version must be git: followed by a branch, tag or commit, such as git:main, not 'v9'/)
  })
})

function write(root: string, { input, sent }: Plan): void {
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
  const main = new URL('../../packages/holdfast/src/cli/main.ts', import.meta.url).pathname
  // In seed 4 payments is old for seven seconds and orders is new, in seed 5 it is the other way round.
  const seeds = ['--seed', '4', '--seeds', '2', '--workers', '1']
  const flags = ['--conditions=holdfast-src', main, 'sim', '.', ...seeds]
  const { status, stdout, stderr } = spawnSync(process.execPath, [...flags, ...options], {
    cwd: root,
    encoding: 'utf8',
    env: { ...process.env, NO_COLOR: '1' },
  })
  return { status, text: stdout + stderr }
}
