import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Standstill } from './stall-detector.ts'

test('Q2: who hears nothing asks once a minute', () => {
  const watch = new Standstill(0)

  assert.equal(watch.isDue(59_999), false)
  assert.equal(watch.isDue(60_000), true)
  watch.looked({ waiting: 0, deliveries: 7 }, 60_000)
  assert.equal(watch.isDue(119_999), false)
  watch.arrived(119_999)
  assert.equal(watch.isDue(120_000), false)
})

test('messages that wait for two looks, while nobody gets any, mean that it stands still', () => {
  const watch = new Standstill(0)

  assert.equal(watch.looked({ waiting: 3, deliveries: 7 }, 60_000), false)
  assert.equal(watch.looked({ waiting: 3, deliveries: 7 }, 120_000), true)
  assert.equal(watch.looked({ waiting: 3, deliveries: 1 }, 180_000), false, 'it was made anew')
})

test('Q1: a consumer that works for another process, or has nothing to do, does not stand still', () => {
  const watch = new Standstill(0)
  const looks = [
    { waiting: 3, deliveries: 7 },
    { waiting: 3, deliveries: 8 },
    { waiting: 0, deliveries: 8 },
    { waiting: 0, deliveries: 8 },
    { waiting: 1, deliveries: 8 },
  ]

  for (const [at, look] of looks.entries()) assert.equal(watch.looked(look, 60_000 * at), false)
  watch.arrived(300_000)
  assert.equal(watch.looked({ waiting: 1, deliveries: 8 }, 360_000), false)
})
