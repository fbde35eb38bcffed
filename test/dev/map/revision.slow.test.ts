/**
 * Tests the output of `map --diff` and `contracts --diff`, and that they leave the repository
 * unchanged.
 *
 * Each test edits the working tree of a repository with one system and one commit. Each command gets
 * its own repository, because a process evaluates a module only once.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { type CliResult, runCli } from '../../support/command-line.ts'

const parent = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-diff-')))
after(() => rmSync(parent, { recursive: true }))

const git = (root: string, ...args: readonly string[]): string =>
  execFileSync('git', ['-C', root, '-c', 'user.name=a', '-c', 'user.email=a@b', ...args], {
    encoding: 'utf8',
  })

const plan = { deadline: '1s', input: 'id: z.string()', refuses: '', name: 'checkout' }

/**
 * Writes a system in which orders calls and subscribes to payments, whose contract is in a
 * workspace package.
 */
function write(root: string, { deadline, input, refuses, name }: typeof plan): void {
  writeFileSync(
    join(root, 'packages/payments/index.js'),
    `import { event } from 'holdfast'
import { command, contract } from 'holdfast/services'
     import { z } from 'zod'
     export const payments = contract('payments', {
       charge: command({ input: z.object({ ${input} }), idempotencyKey: (i) => i.id, refuses: { ${refuses} } }),
       paid: event({ payload: z.object({ id: z.string() }) }),
     })`,
  )
  writeFileSync(
    join(root, 'shop/system.ts'),
    `import { workflow, subscribe } from 'holdfast'
import { contract, edge, service, sql, system } from 'holdfast/services'
     import { payments } from '@shop/payments'
     import { z } from 'zod'
     const db = (name: string) => sql({ migrations: new URL(name, 'file:///') })
     const pay = edge(payments, { deadline: '${deadline}' })
     const checkout = workflow(contract('orders', {}), db('orders'), {
       name: '${name}', input: z.object({}), id: () => 'a', run: (w) => w.sleep('wait', '1s'),
     })
     export const shop = system('shop', { services: [
       service(contract('orders', {}), db('orders'), {
         uses: [pay], workflows: [checkout], handlers: {}, subscriptions: [subscribe(payments.paid, () => undefined)],
       }),
       service(payments, db('payments'), { handlers: { charge: () => undefined } }),
     ] })`,
  )
}

function createRepository(): string {
  const root = mkdtempSync(join(parent, 'repository-'))
  for (const each of ['shop', 'packages/payments', 'node_modules/@shop'])
    mkdirSync(join(root, each), { recursive: true })
  symlinkSync(realpathSync('node_modules/holdfast'), join(root, 'node_modules/holdfast'))
  symlinkSync(realpathSync('node_modules/zod'), join(root, 'node_modules/zod'))
  symlinkSync(join(root, 'packages/payments'), join(root, 'node_modules/@shop/payments'))
  const manifest = '{ "name": "@shop/payments", "type": "module", "exports": "./index.js" }'
  writeFileSync(join(root, 'packages/payments/package.json'), manifest)
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(root, '.gitignore'), 'node_modules')
  write(root, plan)
  git(root, 'init', '--quiet')
  git(root, 'add', '.')
  git(root, 'commit', '--quiet', '--message', 'shop: initial commit')
  return root
}

/** Runs a command on a changed working tree, and asserts that it leaves no worktree or modified file behind. */
async function run(
  args: readonly string[],
  changes: Partial<typeof plan> = {},
  environment: Readonly<Record<string, string>> = {},
): Promise<CliResult> {
  const root = createRepository()
  write(root, { ...plan, ...changes })
  const status = git(root, 'status', '--porcelain')
  const result = await runCli(args.toSpliced(1, 0, 'shop'), environment, root)
  assert.equal(git(root, 'worktree', 'list').trim().split('\n').length, 1)
  assert.equal(git(root, 'status', '--porcelain'), status)
  return result
}

test('an unchanged working tree has no differences and no breaking changes', async () => {
  assert.match((await run(['map', '--diff', 'HEAD'])).out, /No changes\./)
  const { code, out } = await run(['contracts', '--diff', 'HEAD'])
  assert.deepEqual([code, /No breaking changes\./.test(out)], [0, true])
})

test('assumptions do not count as differences', async () => {
  const { out } = await run(
    ['map', '--diff', 'HEAD', '--rate', '9000'],
    {},
    { HOLDFAST_REDIS_URL: 'redis://r0' },
  )

  assert.match(out, /No changes\./)
})

test('a changed edge is shown as a row with its old and new values', async () => {
  const { code, out } = await run(['map', '--diff', 'HEAD'], { deadline: '5s' })

  assert.match(
    out,
    /\| ~ \| call \| `orders>payments\.charge` \| command, deadline 1 s, up to 3 attempts .*<br>.* \| command, deadline 5 s, up to 3 attempts .*<br>/,
  )
  assert.equal(code, 0)
})

test('a renamed workflow is reported, with the command that checks its runs', async () => {
  const { code, out } = await run(['map', '--diff', 'HEAD'], { name: 'purchase' })

  assert.match(out, /\| − \| workflow \| `orders:checkout` \|/)
  assert.match(out, /\| \+ \| workflow \| `orders:purchase` \|.*`holdfast workflows check`/s)
  assert.equal(code, 0)
})

test('a breaking change names the affected services, even if the contract is in a workspace package', async () => {
  const { code, out } = await run(['contracts', '--diff', 'HEAD'], {
    input: 'id: z.string(), cents: z.int()',
    refuses: 'broke: z.object({})',
  })

  assert.match(
    out,
    /\| input-narrowed \| `payments\.charge` \| the input field `cents` is now required \| orders \|/,
  )
  assert.match(
    out,
    /\| refusal-added \| `payments\.charge` \| the refusal `broke` was added \| orders \|/,
  )
  assert.equal(code, 1)
})

test('an unknown revision is reported by name, with exit code 2', async () => {
  const { code, errors } = await run(['contracts', '--diff', 'no-such-branch'])

  assert.match(errors, /revision 'no-such-branch' does not exist in this repository/)
  assert.equal(code, 2)
})
