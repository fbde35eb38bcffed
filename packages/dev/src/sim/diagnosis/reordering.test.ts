import assert from 'node:assert/strict'
import { test } from 'node:test'
import { overtakenIn } from './reordering.ts'

const fact = (detail: string) => ({
  atUs: 0,
  who: 'shop#1',
  kind: 'fact',
  detail: `fact=${detail}`,
})
const said = (event: string, id: string) => fact(`emitted event=${event} id=${id} key=k`)
const heard = (event: string, id: string) =>
  fact(`consumed edge=stock>shop event=${event} id=${id} duplicate=false`)

test('an event that is heard before what was said earlier has overtaken it', () => {
  const steps = [said('counted', '1'), said('sold', '2'), heard('sold', '2'), heard('counted', '1')]

  assert.deepEqual(overtakenIn(steps), [{ edge: 'stock>shop', late: 'counted', early: 'sold' }])
})

test('events that are heard as they were said have not', () => {
  const steps = [said('counted', '1'), heard('counted', '1'), said('sold', '2'), heard('sold', '2')]

  assert.deepEqual(overtakenIn(steps), [])
})
