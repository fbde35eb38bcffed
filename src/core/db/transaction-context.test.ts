import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../base/errors/error.ts'
import { assertOutsideTransaction, insideTransaction } from './transaction-context.ts'

const isOutsideTransactionError = (error: unknown): boolean =>
  isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION') &&
  error.detail.startsWith('the pool was used')

test('tasks-are-inside-during-work: a task started in a transaction cannot use the pool until the transaction ends', async () => {
  const ended = Promise.withResolvers<void>()
  let late: Promise<void> | undefined

  await insideTransaction(async () => {
    assert.throws(() => assertOutsideTransaction('the pool'), isOutsideTransactionError)
    await Promise.resolve()
    assert.throws(() => assertOutsideTransaction('the pool'), isOutsideTransactionError)
    late = ended.promise.then(() => assertOutsideTransaction('the pool'))
  })
  ended.resolve()

  await late
  assertOutsideTransaction('the pool')
})

test('tasks-are-inside-during-work: a failed transaction counts as ended', async () => {
  let late: (() => void) | undefined

  const failing = insideTransaction(async () => {
    late = () => assertOutsideTransaction('the pool')
    throw new RangeError('no')
  })

  await assert.rejects(failing, RangeError)
  late?.()
})

test('tasks-are-inside-during-work: the outer transaction is still detected after a nested one ends', async () => {
  await insideTransaction(async () => {
    await insideTransaction(async () => {})

    assert.throws(() => assertOutsideTransaction('the pool'), isOutsideTransactionError)
  })
})
