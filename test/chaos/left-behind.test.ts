/**
 * The watchers of the other tests here see what they are there for.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { held, nothingLeftBy, nothingLeftSince, onceForEachKey } from './left-behind.ts'
import { start, watching } from './market-process.ts'
import { nothingBroken } from './watched-arrows.ts'

/** Ends by itself, with a connection that nobody waits for and a slot that nobody gives back. */
const FORGETFUL = `
  import { connect, createServer } from 'node:net'
  import { Bulkhead } from './packages/holdfast/src/policy/bulkhead.ts'
  new Bulkhead({}).tryEnter()
  const server = createServer((socket) => socket.unref()).listen(0, '127.0.0.1', () => {
    const socket = connect(server.address().port, '127.0.0.1', () => socket.unref())
    server.unref()
  })`

test('a process that ends by itself says which sockets and slots it still has', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'left-behind-'))
  const file = join(folder, 'left.json')
  try {
    const program = ['--input-type=module', '--eval', FORGETFUL]
    await once(start([watching, ...program], { LEFT_BEHIND: file }), 'exit')

    assert.deepEqual(JSON.parse(await readFile(file, 'utf8')), {
      keepsAlive: [],
      sockets: 2,
      inside: 0,
      permits: 1,
    })
    assert.throws(() => nothingLeftBy(file), assert.AssertionError)
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('a listener that is open is something that keeps this process alive', async () => {
  const then = held()
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')

  await assert.rejects(nothingLeftSince(then, { closeMsMax: 100 }), /TCPServerWrap|TCPSERVERWRAP/i)
  server.close()
  await nothingLeftSince(then)
})

test('a rule that an arrow broke is told, and else the arrows that were used', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'arrows-'))
  const file = join(folder, 'arrows.jsonl')
  const used = '{"used":"a>b"}\n'
  try {
    await writeFile(file, used)
    assert.deepEqual(nothingBroken(file), new Set(['a>b']))

    await writeFile(file, `${used}{"broken":{"edge":"a>b","sentence":"s","detail":"d"}}\n`)
    assert.throws(() => nothingBroken(file), /an arrow broke a rule/)
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('two effects under one key are seen', () => {
  assert.throws(() => onceForEachKey([{ key: 'a' }, { key: 'b' }, { key: 'a' }]))
  onceForEachKey([{ key: 'a' }, { key: 'b' }])
})
