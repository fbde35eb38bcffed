/**
 * Golden test for the mux wire format. It records the bytes of five short exchanges, which
 * `docs/reference/mux-protocol.md` explains. A format change also changes `mux-frames.txt`, so it
 * is visible in review.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { WireHandler } from '../../packages/holdfast/src/base/world/index.ts'
import { parseFrames } from '../support/mux-frames.ts'
import { type MemoryTransport, MuxPair, muxRequest } from '../support/mux-pair.ts'

const FRAME_NAMES =
  'PADDING SETTINGS REQUEST RESPONSE DATA RST_STREAM WINDOW_UPDATE PING PONG GOAWAY'.split(' ')
/**
 * The number of binary bytes that precede the text in a payload. Other frame types are entirely
 * binary.
 */
const NUMBER_BYTES: Readonly<Record<string, number>> = {
  REQUEST: 2,
  RESPONSE: 2,
  DATA: 0,
  GOAWAY: 5,
}
/** Longer payloads are truncated to this many bytes. */
const SHOWN_BYTES_MAX = 96

const echo: WireHandler = async ({ path, readBody }) => {
  if (path === '/long') await new Promise(() => {})
  const body = await readBody(1_000_000)
  return {
    status: 200,
    headers: { 'content-type': 'application/json' },
    body: body.subarray(0, 20),
  }
}

const exchanges: Readonly<Record<string, (pair: MuxPair) => Promise<void>>> = {
  async 'one call'(pair) {
    const sent = pair.client.send(
      muxRequest({
        headers: {
          'content-type': 'application/json',
          'idempotency-key': '"o-1"',
          'holdfast-deadline-ms': '740',
          'x-mine': 'a b',
        },
      }),
    )
    await pair.flush()
    await sent
  },
  async 'a call that is aborted'(pair) {
    const controller = new AbortController()
    const sent = pair.client.send(muxRequest({ path: '/long', signal: controller.signal }))
    await pair.tick()
    controller.abort(new Error('enough'))
    await Promise.allSettled([pair.flush(), sent])
  },
  async 'a body of 100 kB'(pair) {
    const sent = pair.client.send(muxRequest({ body: Buffer.alloc(100_000, 'x') }))
    await pair.flush()
    await sent
  },
  async 'a callee that stops'(pair) {
    pair.server.shutdown()
    await pair.flush()
  },
  async 'a protocol error'(pair) {
    pair.server.connection.receive(Buffer.from([255, 255, 255, 2, 0, 0, 0, 1]))
    await pair.flush()
  },
}

test('the bytes on a mux connection match the golden file', async () => {
  const expected = readFileSync(new URL('./mux-frames.txt', import.meta.url), 'utf8')
  const parts: string[] = []
  for (const [name, runExchange] of Object.entries(exchanges)) {
    const pair = new MuxPair(echo)
    await pair.flush()
    await runExchange(pair)
    parts.push(
      `# ${name}`,
      '',
      ...formatFrames('caller', pair.toServer),
      ...formatFrames('callee', pair.toClient),
      '',
    )
  }

  assert.equal(`${parts.join('\n').trimEnd()}\n`, expected)
})

/**
 * Formats one line per frame: the sender, type, stream and payload. Binary fields are shown in
 * hexadecimal.
 */
function formatFrames(sender: string, wire: MemoryTransport): readonly string[] {
  return parseFrames(Buffer.concat(wire.log)).map(({ type, stream, payload }) => {
    const typeName = FRAME_NAMES[type & 0x7f] ?? ''
    const name = type >= 0x80 ? `${typeName} end` : typeName
    const numbersEnd = NUMBER_BYTES[typeName] ?? payload.length
    const numbers = payload.toString('hex', 0, numbersEnd)
    const text = payload.toString('latin1', numbersEnd, numbersEnd + SHOWN_BYTES_MAX)
    const more = payload.length > SHOWN_BYTES_MAX ? ` … ${payload.length} bytes` : ''
    return `${sender} ${name.padEnd(13)} ${stream}  ${numbers} ${text === '' ? '' : JSON.stringify(text)}${more}`.trimEnd()
  })
}
