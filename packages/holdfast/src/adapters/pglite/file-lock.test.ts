import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isHoldfastError } from '../../errors/index.ts'
import { FileLock } from './file-lock.ts'

const inUse = (words: RegExp) => (error: unknown) =>
  isHoldfastError(error, 'HF_DB_IN_USE') && words.test(error.message)

function lockIn(context: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-lock-'))
  context.after(() => rmSync(folder, { recursive: true, force: true }))
  return join(folder, 'lock')
}

/** Changes the file as if another owner had written it. */
function rewrite(path: string, owner: object): void {
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), ...owner }))
}

test('a lock is held by one, released, and taken by the next', (context) => {
  const path = lockIn(context)

  const first = FileLock.take(path)
  assert.throws(() => FileLock.take(path), inUse(new RegExp(`process ${process.pid} holds`)))
  first.release()
  const second = FileLock.take(path)

  first.release()
  assert.throws(() => FileLock.take(path), inUse(/holds/), 'who has released it cannot do so again')
  assert.deepEqual(readdirSync(dirname(path)), ['lock', 'lock.held'], 'no draft is left behind')
  second.release()
})

/** Another process that holds the lock until it is killed. */
async function holder(context: TestContext, path: string): Promise<ChildProcess> {
  const script = `const { FileLock } = await import(${JSON.stringify(import.meta.resolve('./file-lock.ts'))})
    FileLock.take(${JSON.stringify(path)})
    console.log('held')
    setInterval(() => {}, 1000)`
  const options = ['--conditions=holdfast-src', '--input-type=module', '-e', script]
  const child = spawn(process.execPath, options, { stdio: ['ignore', 'pipe', 'inherit'] })
  context.after(() => child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  return child
}

test('K2: the lock of a process that was killed is taken over', async (context) => {
  const path = lockIn(context)
  const child = await holder(context, path)
  assert.throws(() => FileLock.take(path), inUse(new RegExp(`process ${child.pid} holds`)))

  child.kill('SIGKILL')
  await once(child, 'exit')
  // What stood in the file has been given to somebody else, who lives.
  rewrite(path, { pid: process.pid })

  FileLock.take(path).release()
})

test('K1: a process in another container of the same host name holds its lock', async (context) => {
  const path = lockIn(context)
  await holder(context, path)
  // As seen from there: its number means nothing here.
  rewrite(path, { pid: 1, realm: 'another container' })

  assert.throws(() => FileLock.take(path), inUse(/process 1 holds/))
})

test('K2: a lock of another host, or one that cannot be read, is left alone', (context) => {
  const path = lockIn(context)
  writeFileSync(path, JSON.stringify({ host: 'elsewhere', pid: 1 }))
  assert.throws(() => FileLock.take(path), inUse(/host 'elsewhere', out of sight/))

  writeFileSync(path, 'not json')

  assert.throws(() => FileLock.take(path), inUse(/out of sight/))
})
