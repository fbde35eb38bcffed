/**
 * Tests that checking out a revision does not modify the repository and is always cleaned up.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { atRevision } from './revision.ts'

suite('checking out a revision', () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-revision-test-')))
  const file = join(root, 'price.txt')
  const git = (...args: readonly string[]): string => {
    const identity = ['-c', 'user.name=a', '-c', 'user.email=a@b']
    return execFileSync('git', ['-C', root, ...identity, ...args], { encoding: 'utf8' }).trim()
  }

  before(() => {
    git('init', '--quiet')
    writeFileSync(file, 'old')
    git('add', '.')
    git('commit', '--quiet', '--message', 'a price')
    writeFileSync(file, 'new')
    git('add', '.')
  })

  after(() => rmSync(root, { recursive: true }))

  test('user-repository-is-untouched: inside a git hook, staged changes are not modified', async () => {
    const hook = { GIT_DIR: join(root, '.git'), GIT_INDEX_FILE: join(root, '.git/index') }
    Object.assign(process.env, hook)
    try {
      const contents = await atRevision(root, 'HEAD', async (folder) =>
        readFileSync(join(folder, 'price.txt'), 'utf8'),
      )

      assert.equal(contents, 'old')
    } finally {
      for (const name of Object.keys(hook)) Reflect.deleteProperty(process.env, name)
    }
    assert.equal(git('show', ':price.txt'), 'new')
  })

  for (const [how, end, status] of [
    ['calls process.exit', 'process.exit(7)', 7],
    ['is interrupted', `process.kill(process.pid, 'SIGINT'), setInterval(() => {}, 1000)`, 130],
  ] as const)
    test(`worktree-is-always-removed: a process that ${how} leaves no checkout behind`, () => {
      const module = JSON.stringify(new URL('revision.ts', import.meta.url).href)
      const program = `const { atRevision } = await import(${module})
        await atRevision(${JSON.stringify(root)}, 'HEAD', async () => { ${end}; await new Promise(() => {}) })`
      const flags = ['--conditions=holdfast-src', '--input-type=module', '--eval', program]

      const child = spawnSync(process.execPath, flags, { encoding: 'utf8' })

      assert.equal(child.status, status, child.stderr)
      assert.equal(git('worktree', 'list').split('\n').length, 1)
    })
})
