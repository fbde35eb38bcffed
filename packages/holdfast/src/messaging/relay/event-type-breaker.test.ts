import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ASIDE_MAX, Epidemic, MESSAGES_MIN } from './event-type-breaker.ts'

const PLACED = 'orders.placed'
const NOTED = 'orders.noted'

const message = (n: number, event = PLACED) => ({ id: `id-${n}`, event })

/** An edge that carries two kinds, in a moment that does not pass. */
function epidemic(): Epidemic {
  const clock = { monotonicMs: () => 0, wallMs: () => 0 }
  const random = { float: () => 1, bytes: (length: number) => new Uint8Array(length) }
  return new Epidemic({ clock, random }, [PLACED, NOTED])
}

/** So many different messages of a kind fail. */
function fail(among: Epidemic, event: string, many = MESSAGES_MIN): void {
  for (let n = 0; n < many; n += 1) among.failed(message(n, event), new Error('no'))
}

test('G1: one message that fails again and again is poison, five different ones are not', () => {
  const poisoned = epidemic()
  const sick = epidemic()

  for (let n = 0; n < 100; n += 1) fail(poisoned, PLACED, MESSAGES_MIN - 1)
  fail(sick, PLACED)

  assert.deepEqual([poisoned.isAmong(PLACED), poisoned.resting], [false, []])
  assert.deepEqual([sick.isAmong(PLACED), sick.resting], [true, [PLACED]])
})

test('G2: one delivery ends it for its kind, and for no other', () => {
  const sick = epidemic()
  fail(sick, PLACED)

  sick.delivered(NOTED)
  const afterAnother = [sick.isAmong(PLACED), sick.isResting(PLACED)]
  sick.delivered(PLACED)

  assert.deepEqual(afterAnother, [true, true])
  assert.deepEqual([sick.isAmong(PLACED), sick.isResting(PLACED)], [false, false])
})

test('G4: the others go on while one kind rests, and none does while all rest', () => {
  const sick = epidemic()

  fail(sick, PLACED)
  const afterOne = sick.isEverywhere
  fail(sick, NOTED)

  assert.deepEqual([afterOne, sick.isEverywhere], [false, true])
})

test('G4: none goes on where behind 100,000 of one kind there was no other, until one is delivered', () => {
  const sick = epidemic()
  fail(sick, PLACED)

  sick.setAside(ASIDE_MAX)
  const before = sick.isEverywhere
  sick.delivered(NOTED)

  assert.deepEqual([before, sick.isEverywhere], [true, false])
})
