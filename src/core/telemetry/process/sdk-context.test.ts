import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTraceState, INVALID_SPAN_CONTEXT, trace } from '@opentelemetry/api'
import * as fc from 'fast-check'
import {
  ACTIVE_SPAN,
  createRemoteSpan,
  findSpanContext,
  parseTraceState,
  ROOT_CONTEXT,
} from './sdk-context.ts'

test("Holdfast and the API find each other's spans in a context", () => {
  const ids = { traceId: '0a'.repeat(16), spanId: '0b'.repeat(8), traceFlags: 1 }
  const context = ROOT_CONTEXT.setValue(ACTIVE_SPAN, createRemoteSpan(ids))

  assert.equal(trace.getSpanContext(context), ids)
  assert.equal(findSpanContext(trace.setSpanContext(ROOT_CONTEXT, ids)), ids)
  assert.equal(findSpanContext(trace.setSpanContext(context, INVALID_SPAN_CONTEXT)), undefined)
  assert.equal(findSpanContext(trace.deleteSpan(context)), undefined)
  assert.equal(findSpanContext(ROOT_CONTEXT), undefined)
})

test("a sampler can change a trace state as it changes the API's", async () => {
  const keys = ['a', 'ab', 'c@d']
  const change = fc.tuple(fc.constantFrom(...keys), fc.constantFrom('x', 'y,z=1', undefined))
  await fc.assert(
    fc.property(fc.array(change), (changes) => {
      const [ours, theirs] = [parseTraceState, createTraceState].map((parse) => {
        let state = parse('ab=1, ,a=2')
        for (const [key, value] of changes)
          state = value === undefined ? state.unset(key) : state.set(key, value)
        return [state.serialize(), ...keys.map((key) => state.get(key))]
      })
      assert.deepEqual(ours, theirs)
    }),
  )
})
