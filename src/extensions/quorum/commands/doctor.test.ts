import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseStandbyNames } from './doctor.ts'

test('every form of synchronous_standby_names is understood', () => {
  assert.deepEqual(parseStandbyNames('a, B'), { required: 1, names: ['a', 'b'] })
  assert.deepEqual(parseStandbyNames('*'), { required: 1, names: ['*'] })
  assert.deepEqual(parseStandbyNames('2(a,b)'), { required: 2, names: ['a', 'b'] })
  assert.deepEqual(parseStandbyNames('FIRST 2 (a, b)'), { required: 2, names: ['a', 'b'] })
  assert.deepEqual(parseStandbyNames('any 1 ("pg-1", "x,""y")'), {
    required: 1,
    names: ['pg-1', 'x,"y'],
  })
})
