import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findReorderings } from './reordering.ts'

const telemetryStep = (detail: string) => ({
  atUs: 0,
  source: 'shop#1',
  kind: 'telemetry',
  detail: `type=event.${detail}`,
})
const emitted = (event: string, id: string) =>
  telemetryStep(`emitted event=${event} id=${id} key=k`)
const consumed = (event: string, id: string) =>
  telemetryStep(`consumed edge=stock>shop event=${event} id=${id} duplicate=false`)

test('reports an event that is consumed before one that was emitted earlier', () => {
  const steps = [
    emitted('counted', '1'),
    emitted('sold', '2'),
    consumed('sold', '2'),
    consumed('counted', '1'),
  ]

  assert.deepEqual(findReorderings(steps), [{ edge: 'stock>shop', late: 'counted', early: 'sold' }])
})

test('reports nothing when events are consumed in the order of emission', () => {
  const steps = [
    emitted('counted', '1'),
    consumed('counted', '1'),
    emitted('sold', '2'),
    consumed('sold', '2'),
  ]

  assert.deepEqual(findReorderings(steps), [])
})
