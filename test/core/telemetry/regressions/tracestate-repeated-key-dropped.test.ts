/** A repeated key in `tracestate` does not cost the other vendors their entries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseTracestate } from '../../../../src/core/telemetry/tracestate.ts'

test('the first entry of a repeated key is kept, and so are all other keys', () => {
  assert.equal(parseTracestate('a=1,b=2,a=1'), 'a=1,b=2')
  assert.equal(parseTracestate('a=new,a=old,b=2'), 'a=new,b=2')
})
