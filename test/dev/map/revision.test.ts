/**
 * Tests the output of `map --diff` and `contracts --diff`, and that they leave the repository
 * unchanged.
 *
 * Each test edits the working tree of a repository with one system and one commit. The commands run
 * in a child process, because they set the exit code.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-diff-')))
const folder = join(root, 'shop')
after(() => rmSync(root, { recursive: true }))

const git = (...args: readonly string[]): string =>
  execFileSync('git', ['-C', root, '-c', 'user.name=a', '-c', 'user.email=a@b', ...args], {
    encoding: 'utf8',
  })

const plan = { deadline: '1s', input: 'id: z.string()', refuses: '', step: 'wait' }

/**
 * Writes a system in which orders calls and subscribes to payments, whose contract is in a
 * workspace package.
 */
function write({ deadline, input, refuses, step }: typeof plan): void {
  writeFileSync(
    join(root, 'packages/payments/index.js'),
    `import { command, contract, event } from 'holdfast'
     import { z } from 'zod'
     export const payments = contract('payments', {
       charge: command({ input: z.object({ ${input} }), idempotencyKey: (i) => i.id, refuses: { ${refuses} } }),
       paid: event({ payload: z.object({ id: z.string() }) }),
     })`,
  )
  writeFileSync(
    join(folder, 'system.ts'),
    `import { contract, edge, saga, service, sql, system, subscribe } from 'holdfast'
     import { payments } from '@shop/payments'
     import { z } from 'zod'
     const db = (name: string) => sql({ migrations: new URL(name, 'file:///') })
     const pay = edge(payments, { deadline: '${deadline}' })
     const checkout = saga(contract('orders', {}), db('orders'), {
       name: 'checkout', state: z.object({}), id: () => 'a', steps: (s) => s.sleep('${step}', '1s'),
     })
     export const shop = system('shop', { services: [
       service(contract('orders', {}), db('orders'), {
         uses: [pay], sagas: [checkout], handlers: {}, subscriptions: [subscribe(payments.paid, () => undefined)],
       }),
       service(payments, db('payments'), { handlers: { charge: () => undefined } }),
     ] })`,
  )
}

for (const each of ['shop', 'packages/payments', 'node_modules/@shop'])
  mkdirSync(join(root, each), { recursive: true })
symlinkSync(realpathSync('node_modules/holdfast'), join(root, 'node_modules/holdfast'))
symlinkSync(realpathSync('node_modules/zod'), join(root, 'node_modules/zod'))
symlinkSync(join(root, 'packages/payments'), join(root, 'node_modules/@shop/payments'))
const manifest = '{ "name": "@shop/payments", "type": "module", "exports": "./index.js" }'
writeFileSync(join(root, 'packages/payments/package.json'), manifest)
writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
writeFileSync(join(root, '.gitignore'), 'node_modules')
write(plan)
git('init', '--quiet')
git('add', '.')
git('commit', '--quiet', '--message', 'shop: initial commit')

const output = new URL('../../../packages/holdfast/src/cli/output.ts', import.meta.url).href
const commands = ['map/map', 'contracts'].map(
  (name) => new URL(`../../../packages/dev/src/cli/${name}.ts`, import.meta.url).href,
)
const script = `
  import { map } from '${commands[0]}'
  import { contracts } from '${commands[1]}'
  import { reportFailure } from '${output}'
  const [name, options] = process.argv.slice(1)
  const run = name === 'map' ? map : contracts
  await run('shop', JSON.parse(options)).catch((error) => reportFailure(error, false))`

function run(
  name: 'map' | 'contracts',
  options: object,
  env: Readonly<Record<string, string>> = {},
): { readonly code: number | null; readonly text: string; readonly errors: string } {
  const flags = ['--conditions=holdfast-src', '--input-type=module', '-e', script]
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [...flags, '--', name, JSON.stringify(options)],
    { cwd: root, encoding: 'utf8', env: { ...process.env, NO_COLOR: '1', ...env } },
  )
  return { code: status, text: stdout, errors: stderr }
}

test('an unchanged working tree has no differences and no breaking changes', () => {
  write(plan)

  assert.match(run('map', { diff: 'HEAD' }).text, /No changes\./)
  const { code, text } = run('contracts', { diff: 'HEAD' })
  assert.deepEqual([code, /No breaking changes\./.test(text)], [0, true])
})

test('assumptions and observations do not count as differences', () => {
  write(plan)
  const log = join(root, 'node_modules/log.jsonl')
  writeFileSync(log, '{"type":"call.completed","edge":"orders>bank.pay","outcome":"ok"}')

  const { text } = run(
    'map',
    { diff: 'HEAD', rate: '9000', observed: [log] },
    { HOLDFAST_NATS_URL: 'nats://n0' },
  )

  assert.match(text, /No changes\./)
})

test('a changed edge is shown as a row with its old and new values', () => {
  write({ ...plan, deadline: '5s' })

  const { code, text } = run('map', { diff: 'HEAD' })

  assert.match(
    text,
    /\| ~ \| call \| `orders>payments\.charge` \| command, deadline 1 s, up to 3 attempts .*<br>.* \| command, deadline 5 s, up to 3 attempts .*<br>/,
  )
  assert.equal(code, 0)
})

test('a renamed step is flagged as a change that running sagas cannot continue on', () => {
  write({ ...plan, step: 'pause' })

  const { code, text } = run('map', { diff: 'HEAD' })

  assert.match(text, /\| \+ \| step \| `orders:checkout\/pause` \|/)
  assert.match(text, /cannot continue on.*`orders:checkout` \| step 'wait' was removed or renamed/s)
  assert.equal(code, 0)
})

test('a breaking change names the affected services, even if the contract is in a workspace package', () => {
  write({ ...plan, input: 'id: z.string(), cents: z.int()', refuses: 'broke: z.object({})' })

  const { code, text } = run('contracts', { diff: 'HEAD' })

  assert.match(
    text,
    /\| input-narrowed \| `payments\.charge` \| the input field `cents` is now required \| orders \|/,
  )
  assert.match(
    text,
    /\| refusal-added \| `payments\.charge` \| the refusal `broke` was added \| orders \|/,
  )
  assert.equal(code, 1)
})

test('an unknown revision is reported by name, with exit code 2', () => {
  const { code, errors } = run('contracts', { diff: 'no-such-branch' })

  assert.match(errors, /revision 'no-such-branch' does not exist in this repository/)
  assert.equal(code, 2)
})

test('the commands leave no worktree or modified file behind', () => {
  write(plan)

  assert.equal(git('worktree', 'list').trim().split('\n').length, 1)
  assert.equal(git('status', '--porcelain'), '')
})
