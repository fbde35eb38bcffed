import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MessageParser } from './http-message.ts'

function parse(text: string, chunkBytes: number): readonly unknown[] {
  const seen: unknown[] = []
  const parser = new MessageParser({
    onHead: () => 'at-close',
    onMessage: ({ headers }, body) => seen.push([headers['x'], body.toString()]),
    onInvalid: (reason) => seen.push(reason),
  })
  for (let at = 0; at < text.length; at += chunkBytes)
    parser.push(Buffer.from(text.slice(at, at + chunkBytes)))
  parser.end()
  return seen
}

test('messages are the same however their bytes are split', () => {
  const text = [
    'HTTP/1.1 200 OK\r\nX: a\r\nx: b\r\nContent-Length: 4\r\n\r\n\r\n\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\na;e=1\r\n0123456789\r\n1\r\n!\r\n0\r\nT: 1\r\n\r\n',
    'HTTP/1.1 200 OK\r\n\r\nto the end',
  ].join('')

  for (let chunkBytes = 1; chunkBytes <= text.length; chunkBytes += 1)
    assert.deepEqual(parse(text, chunkBytes), [
      ['a, b', '\r\n\r\n'],
      [undefined, '0123456789!'],
      [undefined, 'to the end'],
    ])
})

test('an invalid length is reported once, and a truncated message is not delivered', () => {
  assert.deepEqual(parse('HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\nab', 1), [
    "'-1' is not a length",
  ])
  assert.deepEqual(parse('HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab', 1), [])
})
