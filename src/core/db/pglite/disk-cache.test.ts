import assert from 'node:assert/strict'
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { DiskCache } from './disk-cache.ts'

const VALUE = Buffer.alloc(100, 'value')

function createFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-cache-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return folder
}

test('an entry is read back only with its own key', (t) => {
  const folder = createFolder(t)
  const cache = new DiskCache(folder)
  new DiskCache(folder).write('one', VALUE)
  copyFileSync(cache.locate('one'), cache.locate('copied'))

  assert.deepEqual(cache.read('one'), VALUE)
  assert.equal(cache.read('two'), undefined)
  assert.equal(cache.read('copied'), undefined)
})

test('disk-cache-entries-are-whole: a damaged entry is missing until it is written again', (t) => {
  const cache = new DiskCache(createFolder(t))
  cache.write('key', VALUE)
  const whole = readFileSync(cache.locate('key'))

  for (const damaged of ['', whole.subarray(0, 50), Buffer.from(whole).fill(0, 10, 20)]) {
    writeFileSync(cache.locate('key'), damaged)
    assert.equal(cache.read('key'), undefined)
  }
  cache.write('key', VALUE)

  assert.deepEqual(cache.read('key'), VALUE)
})

test("disk-cache-trusts-only-its-user: another user's folder or entry is not used", (t) => {
  const folder = createFolder(t)
  const cache = new DiskCache(folder)
  cache.write('key', VALUE)
  const own = process.geteuid?.() ?? 0
  // The tests do not run on Windows, where the method is missing.
  const user = t.mock.method(process as Required<NodeJS.Process>, 'geteuid', () => own + 1)

  cache.write('other', VALUE)
  assert.equal(readdirSync(folder).length, 1)
  assert.equal(cache.read('key'), undefined)

  // Now the folder passes the check, and only the entry has another owner.
  user.mock.mockImplementationOnce(() => own)
  assert.equal(cache.read('key'), undefined)
})

test('disk-cache-failure-costs-time: a folder that cannot be created causes no error', (t) => {
  const file = join(createFolder(t), 'file')
  writeFileSync(file, '')
  const cache = new DiskCache(join(file, 'cache'))

  cache.write('key', VALUE)

  assert.equal(cache.read('key'), undefined)
})

test('disk-cache-is-bounded: the least recently used files are removed, including partial ones', (t) => {
  const folder = createFolder(t)
  const cache = new DiskCache(folder, 250)
  for (const key of ['used', 'unused']) cache.write(key, VALUE)
  writeFileSync(join(folder, 'killed.partial'), VALUE)
  utimesSync(cache.locate('used'), 1, 1)
  utimesSync(cache.locate('unused'), 2, 2)
  utimesSync(join(folder, 'killed.partial'), 3, 3)

  cache.read('used')
  cache.write('new', VALUE)

  assert.deepEqual(
    new Set(readdirSync(folder).map((name) => join(folder, name))),
    new Set([cache.locate('used'), cache.locate('new')]),
  )
})
