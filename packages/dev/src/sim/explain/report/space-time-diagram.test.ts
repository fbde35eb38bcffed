import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildDiagramModel } from './diagram-model.ts'
import { renderReport } from './space-time-diagram.ts'
import type { TraceStep } from '../../kernel/trace.ts'

const step = (atMs: number, source: string, kind: string, detail: string): TraceStep => ({
  atUs: atMs * 1_000,
  source,
  kind,
  detail,
})

/** A request whose response is lost, followed by a retry that arrives late. */
const STEPS: readonly TraceStep[] = [
  step(0, 'a>b#0', 'send', 'POST /pay 2 B 00000000'),
  step(2, '*', 'event', 'arrive a>b#0'),
  step(2, 'b#1', 'event', 'serve a>b#0'),
  step(3, 'db:b', 'sql', 'insert into charge (id) values ($1) -> 1 '),
  step(4, 'db:b', 'sql', 'commit -> 0 '),
  step(5, 'a>b#0', 'response', '200 2 B 00000000'),
  step(5, '*', 'fault', 'response-loss:a>b#0'),
  step(500, 'a>b#1', 'send', 'POST /pay 2 B 00000000'),
  step(900, '*', 'event', 'arrive a>b#1'),
  step(900, 'b#1', 'event', 'serve a>b#1'),
  step(901, '*', 'violation', 'always: <once>: twice'),
]

test('shown-messages-were-sent: marks lost and late messages, and puts a database next to its service', () => {
  const { lines, messages, marks } = buildDiagramModel(STEPS)

  const statuses = messages.map(({ text, status }) => `${text} ${status}`)
  assert.deepEqual(statuses, ['POST /pay arrived', '200 lost', 'POST /pay late'])
  assert.deepEqual(lines, ['a', 'b', 'db:b'])
  assert.deepEqual(
    marks.map(({ kind }) => kind),
    ['write', 'commit', 'violation'],
  )
})

test('shown-messages-were-sent: a request that waits to be handled is not lost, but a duplicate that is never handled is', () => {
  const { messages } = buildDiagramModel([
    step(0, 'a>b#0', 'send', 'POST /pay 2 B 00000000'),
    step(2, '*', 'event', 'arrive a>b#0'),
    step(9, 'b#1', 'event', 'serve a>b#0'),
    step(10, 'a>b#0', 'response', '200 2 B 00000000'),
    step(12, 'a#1', 'event', 'response a>b#0'),
    step(13, '*', 'event', 'duplicate a>b#0'),
  ])

  assert.deepEqual(
    messages.map(({ text, status }) => `${text} ${status}`),
    ['POST /pay arrived', 'POST /pay lost', '200 arrived'],
  )
})

test('report-is-self-contained: the report loads no external resources and escapes all text', () => {
  const replayCommand = 'holdfast replay hf1.1.none "a&b"'
  const html = renderReport({ title: 'x: <once>', steps: STEPS, summary: ['a > b'], replayCommand })

  assert.doesNotMatch(html, /<once>|src=|href=|url\(|@import/)
  assert.match(html, /&lt;once&gt;/)
  assert.match(html, /s later/)
  assert.match(html, /<code>holdfast replay hf1\.1\.none .*a&amp;b.*<\/code>/)
})
