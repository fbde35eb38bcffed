import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isHoldfastError } from '../../base/errors/error.ts'
import { FileLock } from './file-lock.ts'

const isInUseError = (pattern: RegExp) => (error: unknown) =>
  isHoldfastError(error, 'HF_DB_IN_USE') && pattern.test(error.message)

function createLockPath(context: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-lock-'))
  context.after(() => rmSync(folder, { recursive: true, force: true }))
  return join(folder, 'lock')
}

/** Edits the owner file as if another process had written it. */
function rewrite(path: string, owner: object): void {
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), ...owner }))
}

test('a lock is exclusive and can be acquired again after it is released', (context) => {
  const path = createLockPath(context)

  const first = FileLock.acquire(path)
  assert.throws(
    () => FileLock.acquire(path),
    isInUseError(new RegExp(`process ${process.pid} holds`)),
  )
  first.release()
  const second = FileLock.acquire(path)

  first.release()
  assert.throws(
    () => FileLock.acquire(path),
    isInUseError(/holds/),
    'a second release must have no effect',
  )
  assert.deepEqual(
    readdirSync(dirname(path)),
    ['lock', 'lock.held'],
    'no temporary file may remain',
  )
  second.release()
})

/** Starts a process that holds the lock until it is killed. */
async function spawnHolder(context: TestContext, path: string): Promise<ChildProcess> {
  const script = `const { FileLock } = await import(${JSON.stringify(import.meta.resolve('./file-lock.ts'))})
    FileLock.acquire(${JSON.stringify(path)})
    console.log('held')
    setInterval(() => {}, 1000)`
  const options = ['--conditions=holdfast-src', '--input-type=module', '-e', script]
  const child = spawn(process.execPath, options, { stdio: ['ignore', 'pipe', 'inherit'] })
  context.after(() => child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  return child
}

test('dead-local-owner-loses-lock: the lock of a killed process can be acquired', async (context) => {
  const path = createLockPath(context)
  const child = await spawnHolder(context, path)
  assert.throws(
    () => FileLock.acquire(path),
    isInUseError(new RegExp(`process ${child.pid} holds`)),
  )

  child.kill('SIGKILL')
  await once(child, 'exit')
  // Simulate reuse of the recorded process ID by a live process.
  rewrite(path, { pid: process.pid })

  FileLock.acquire(path).release()
})

test('one-lock-holder-per-machine: a lock held in another container with the same host name is respected', async (context) => {
  const path = createLockPath(context)
  await spawnHolder(context, path)
  // A process ID from another container is meaningless in this one.
  rewrite(path, { pid: 1, realm: 'another container' })

  assert.throws(() => FileLock.acquire(path), isInUseError(/process 1 holds/))
})

test('dead-local-owner-loses-lock: a lock from another host or with an unreadable owner file is not taken over', (context) => {
  const path = createLockPath(context)
  writeFileSync(path, JSON.stringify({ host: 'elsewhere', pid: 1 }))
  assert.throws(
    () => FileLock.acquire(path),
    isInUseError(/host 'elsewhere', which cannot be checked/),
  )

  writeFileSync(path, 'not json')

  assert.throws(() => FileLock.acquire(path), isInUseError(/cannot be checked/))
})
