/**
 * Sessions in writing: every byte of five short conversations, as `docs/reference/mux-protocol.md`
 * explains them. A change of the format changes `session-frames.txt`, and is seen in review.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { WireHandler } from '../../packages/holdfast/src/world/index.ts'
import { parseFrames } from '../support/session-bytes.ts'
import { type MemoryTransport, MuxPair, muxRequest } from '../support/session-pair.ts'

const NAMES =
  'PADDING SETTINGS REQUEST RESPONSE DATA RST_STREAM WINDOW_UPDATE PING PONG GOAWAY'.split(' ')
/** Bytes of numbers before the text of a payload; all of it where nothing is said. */
const NUMBER_BYTES: Readonly<Record<string, number>> = {
  REQUEST: 2,
  RESPONSE: 2,
  DATA: 0,
  GOAWAY: 5,
}
/** Of a long payload only the beginning is written. */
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

const conversations: Readonly<Record<string, (pair: MuxPair) => Promise<void>>> = {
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
  async 'a call that is given up'(pair) {
    const away = new AbortController()
    const sent = pair.client.send(muxRequest({ path: '/long', signal: away.signal }))
    await pair.tick()
    away.abort(new Error('enough'))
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
  async 'a fault'(pair) {
    pair.server.connection.receive(Buffer.from([255, 255, 255, 2, 0, 0, 0, 1]))
    await pair.flush()
  },
}

test('the bytes of a session are those that are written down', async () => {
  const written = readFileSync(new URL('./session-frames.txt', import.meta.url), 'utf8')
  const parts: string[] = []
  for (const [name, talk] of Object.entries(conversations)) {
    const pair = new MuxPair(echo)
    // oxlint-disable-next-line no-await-in-loop -- in their order
    await pair.flush()
    // oxlint-disable-next-line no-await-in-loop -- in their order
    await talk(pair)
    parts.push(
      `# ${name}`,
      '',
      ...lines('caller', pair.toServer),
      ...lines('callee', pair.toClient),
      '',
    )
  }

  assert.equal(`${parts.join('\n').trimEnd()}\n`, written)
})

/** Who says what: type, stream, and the payload: numbers in hexadecimal, the rest as text. */
function lines(who: string, wire: MemoryTransport): readonly string[] {
  return parseFrames(Buffer.concat(wire.log)).map(({ type, stream, payload }) => {
    const word = NAMES[type & 0x7f] ?? ''
    const name = type >= 0x80 ? `${word} end` : word
    const numbersEnd = NUMBER_BYTES[word] ?? payload.length
    const numbers = payload.toString('hex', 0, numbersEnd)
    const text = payload.toString('latin1', numbersEnd, numbersEnd + SHOWN_BYTES_MAX)
    const more = payload.length > SHOWN_BYTES_MAX ? ` … ${payload.length} bytes` : ''
    return `${who} ${name.padEnd(13)} ${stream}  ${numbers} ${text === '' ? '' : JSON.stringify(text)}${more}`.trimEnd()
  })
}
