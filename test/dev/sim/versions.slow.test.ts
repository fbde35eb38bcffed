/**
 * Tests that `holdfast sim --previous-version git:REV` finds failures that occur only while two
 * versions of a system run together.
 *
 * Each test edits the working tree of a repository with two services and one commit. A
 * backward-compatible change passes next to the committed version. An incompatible change fails
 * there, although the same seeds pass with one version.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { suite, test, type TestContext } from 'node:test'
import { isFull } from '../../support/level.ts'
import { type Project, project } from '../../support/sim-project.ts'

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

/** In seed 4, payments runs the old version and orders the new one for seven seconds. Seed 5 is the reverse. */
const SEEDS = ['--seed', '4', '--seeds', '2']

async function createRepository(t: TestContext, current: Version): Promise<Project> {
  const files = await project(t, {
    '.gitignore': 'node_modules\n.holdfast',
    'migrations/0001_bookings.sql': 'create table bookings (id text)',
  })
  const git = (...args: readonly string[]): void => {
    const identity = ['-c', 'user.name=a', '-c', 'user.email=a@b']
    execFileSync('git', [...identity, ...args], { cwd: files.url('.'), stdio: 'ignore' })
  }
  mkdirSync(files.url('node_modules'))
  for (const path of ['node_modules/holdfast', 'node_modules/zod'])
    symlinkSync(realpathSync(path), files.url(path))
  write(files, COMMITTED)
  git('init', '--quiet')
  git('add', '.')
  git('commit', '--quiet', '--message', 'shop: initial commit')
  write(files, current)
  return files
}

suite('two versions of a system together', () => {
  test('a renamed field fails next to the previous version', async (t) => {
    const files = await createRepository(t, RENAMED)

    const mixed = await files.sim(...SEEDS, '--previous-version', 'git:HEAD')

    assert.equal(mixed.code, 1, mixed.output)
    assert.match(mixed.output, /orders>payments\.charge: HF_INPUT_INVALID/)
    if (isFull) assert.equal((await files.sim(...SEEDS)).code, 0, 'it passes alone')
  })

  if (isFull)
    test('a new optional field passes next to the previous version', async (t) => {
      const files = await createRepository(t, WIDENED)

      const { code, output } = await files.sim(...SEEDS, '--previous-version', 'git:HEAD')

      assert.equal(code, 0, output)
    })

  test('an unknown revision is reported by name', async (t) => {
    const files = await createRepository(t, COMMITTED)

    const { code, output } = await files.sim(...SEEDS, '--previous-version', 'git:v9')

    assert.equal(code, 2)
    assert.match(output, /revision 'v9' does not exist in this repository/)
  })

  if (isFull)
    test('a version without the git: prefix is rejected with an example', async (t) => {
      const files = await createRepository(t, COMMITTED)

      const { code, output } = await files.sim(...SEEDS, '--previous-version', 'v9')

      assert.equal(code, 2)
      assert.match(
        output,
        /--previous-version must be git: followed by a branch, tag or commit, such as git:main, not 'v9'/,
      )
    })
})

function write(files: Project, { input, sent }: Version): void {
  writeFileSync(
    files.url('system.ts'),
    `import { withPrepare } from 'holdfast'
import { command, contract, edge, service, sql, system } from 'holdfast/services'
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
    files.url('shop.sim.ts'),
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
