/**
 * Names the situations that a program has really been in, so that the test cannot pass because nothing happened.
 */
import type { Ledger } from './ledger.ts'
import { listCancelingSteps, listOpenSingles, listUnknownBeside } from './outcome-rules.ts'
import { isKeptEffect, isWithin, parentOf, runOf } from './program.ts'
import { isJobAt } from './risk-rules.ts'
import { findUnknown, listUnknown } from './unknown-outcomes.ts'

/** Returns what has happened while an outcome was unknown. */
function* listUnknownCoverage(ledger: Ledger): Generator<string> {
  for (const { path, number, outcome, isFinal, hasResponse } of ledger.requests('post')) {
    if (ledger.effectAt(path).failsOnError && !hasResponse) yield 'unknown: fail(error)'
    if (findUnknown(ledger, path, number) === undefined) continue
    if (outcome === 'rejected' || outcome === 'busy') yield `unknown: ${outcome}`
    if (isFinal) yield 'unknown: final'
  }
  for (const { path, number } of ledger.requests('undo'))
    for (const each of listUnknown(ledger, runOf(path), number))
      if (isKeptEffect(ledger.effectAt(each.path))) yield 'unknown: kept'
  for (const { path, number } of ledger.requests('refund'))
    if (findUnknown(ledger, path, number)) yield 'unknown: onFailed'
  for (const { path, number } of ledger.notes('canceled'))
    if (isJobAt(ledger, path) && findUnknown(ledger, path, number)) yield 'unknown: canceled job'
  for (const { path, number } of ledger.repairs(/^assume|^repeat/))
    if (listUnknown(ledger, path, number).length > 0)
      yield `unknown: settled ${path.split('/').at(-1)?.replace(/\d+$/, '')}`
  for (const { path, atMs } of ledger.notes('reached')) {
    const timer = ledger.statements.get(path)
    if (timer === undefined || !('seconds' in timer)) continue
    if (listOpenSingles(ledger, parentOf(path), atMs + timer.seconds * 1_000).length > 0)
      yield 'unknown: timer due'
  }
  for (const [path, { status }] of ledger.endings)
    if (status === 'failed' && listUnknown(ledger, path).length > 0) yield 'unknown: run failed'
  for (const { path, number } of ledger.repairs(/^assume|^abandon/))
    for (const debit of ledger.undoable(ledger.root, number))
      for (const step of listCancelingSteps(ledger, runOf(debit.path)))
        if (listUnknownBeside(ledger, step, number).some((each) => isWithin(each.path, path)))
          yield 'unknown: child held'
}

/** Returns the situations in a ledger. */
export function* listCoverage(ledger: Ledger): Generator<string> {
  yield* listUnknownCoverage(ledger)
  for (const { value } of ledger.notes('shown')) yield `shown ${value}`
  for (const { path, outcome } of ledger.requests('post')) {
    const { role, via, isLarge } = ledger.effectAt(path)
    yield* [`${role} by ${via}`, `${role} ${outcome}`]
    if (isLarge) yield 'large result'
  }
  for (const { path } of ledger.requests('undo')) yield `undo by ${ledger.effectAt(path).via}`
  if (ledger.requests('notify').length > 0) yield 'onCompensated'
  if (ledger.notes('stuck').some(({ value }) => value.includes('no longer retain')))
    yield 'key expired'
  const payouts = ledger.payouts(ledger.root)
  if (payouts.length > 1) yield 'several payouts'
  if (payouts.some(({ path }) => runOf(path) !== ledger.root)) yield 'payout in a child'
  for (const { path, value } of ledger.notes('received')) {
    yield `${ledger.statements.get(path)?.kind} ${value.split(' ')[0]}`
    if (value.includes(':')) yield 'event taken'
  }
  for (const { value } of ledger.notes('reached')) if (value !== '') yield `change ${value}`
  for (const { value } of ledger.notes('canceled')) yield `cancel ${value}`
  for (const { value } of ledger.notes('sent')) yield `send ${value.split(' ')[1]}`
  const subject = (path: string): string => (isJobAt(ledger, path) ? 'job' : 'run')
  for (const { path, value } of ledger.notes('repaired')) {
    yield* value.split(', ').map((part) => `${subject(path)}: ${part}`)
    if (value.startsWith('retry')) yield `${subject(path)} by ${ledger.program.way}`
  }
  if (ledger.requests('refund').length > 0) yield 'onFailed'
  for (const { value } of ledger.notes('refused')) yield `refused: ${value.split(':')[0]}`
  for (const { value } of ledger.notes('previewed')) yield `preview: ${value}`
  for (const [path, { status, failure, leftOver }] of ledger.endings) {
    yield `${path === ledger.root ? 'run' : 'child'} ${status}`
    if (failure !== undefined) yield `reason ${failure.reason}`
    if (leftOver.length > 0) yield 'event left over'
    if (ledger.cycleOf(path) > 0) yield 'again'
    if (path.split('/').length > 5) yield 'grandchild'
  }
}
