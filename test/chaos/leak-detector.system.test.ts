/**
 * Tests that the leak detector and the edge monitor used by the other chaos tests detect problems.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  listActiveResources,
  assertNoLeaksReported,
  assertNoLeaksSince,
  assertOneEffectPerKey,
} from './leak-detector.ts'
import { start, instrumentFlag } from './market-process.ts'
import { checkEdgeLog } from './edge-monitor.ts'

/** A program that exits normally but leaks an unreferenced connection and a bulkhead slot. */
const LEAKY_PROGRAM = `
  import { connect, createServer } from 'node:net'
  import { Bulkhead } from './src/calls/policy/bulkhead.ts'
  new Bulkhead({}).tryEnter()
  const server = createServer((socket) => socket.unref()).listen(0, '127.0.0.1', () => {
    const socket = connect(server.address().port, '127.0.0.1', () => socket.unref())
    server.unref()
  })`

test('a process that exits normally reports its leaked sockets and slots', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'leak-report-'))
  const file = join(folder, 'leaks.json')
  try {
    const program = ['--input-type=module', '--eval', LEAKY_PROGRAM]
    await once(start([instrumentFlag, ...program], { LEAK_REPORT: file }), 'exit')

    assert.deepEqual(JSON.parse(await readFile(file, 'utf8')), {
      keepsAlive: [],
      sockets: 2,
      inFlight: 0,
      permits: 1,
    })
    assert.throws(() => assertNoLeaksReported(file), assert.AssertionError)
  } finally {
    await rm(folder, { recursive: true })
  }
})

// The socket uses UDP, because a TCP socket of an earlier file could close meanwhile, and this one would take its place.
test('an open socket is reported as keeping the process alive', async () => {
  const baseline = listActiveResources()
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')

  await assert.rejects(assertNoLeaksSince(baseline, { pollsMax: 1 }), /UDPWrap/i)
  socket.close()
  await assertNoLeaksSince(baseline)
})

test('checkEdgeLog throws on a violation and otherwise returns the edges that were used', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'edge-log-'))
  const file = join(folder, 'edges.jsonl')
  const used = '{"used":"a>b"}\n'
  try {
    await writeFile(file, used)
    assert.deepEqual(checkEdgeLog(file), new Set(['a>b']))

    await writeFile(file, `${used}{"violation":{"edge":"a>b","check":"s","detail":"d"}}\n`)
    assert.throws(() => checkEdgeLog(file), /the edge monitors reported 1 violations/)
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('two effects with the same idempotency key are detected', () => {
  assert.throws(() => assertOneEffectPerKey([{ key: 'a' }, { key: 'b' }, { key: 'a' }]))
  assertOneEffectPerKey([{ key: 'a' }, { key: 'b' }])
})
