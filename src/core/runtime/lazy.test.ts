import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lazyFunction, lazyObject } from './lazy.ts'

const createLog = () => ({ info: () => 'info', warn: () => 'warn' })

test('a member is built once, at its first use and not by a copy of its context', (t) => {
  const create = t.mock.fn(createLog)
  const context = { log: lazyObject(create) }
  const copy = { ...context, more: 1 }
  const { log } = copy

  assert.equal(create.mock.callCount(), 0)
  assert.deepEqual([log.info(), log.warn(), create.mock.callCount()], ['info', 'warn', 1])
})

test('a member can be spread and inspected', () => {
  assert.equal({ ...lazyObject(createLog) }.warn(), 'warn')
  assert.deepEqual(Object.keys(lazyObject(createLog)), ['info', 'warn'])
  assert.ok('info' in lazyObject(createLog))
})

test('a method of a member can be replaced', (t) => {
  const log = lazyObject(createLog)

  log.info = () => 'assigned'
  t.mock.method(log, 'warn', () => 'mocked')

  assert.deepEqual([log.info(), log.warn()], ['assigned', 'mocked'])
})

test('a function can be called, and has its properties', () => {
  const call = lazyFunction(() => Object.assign((n: number) => n + 1, createLog()))

  assert.deepEqual([typeof call, call(1), call.info()], ['function', 2, 'info'])
})
