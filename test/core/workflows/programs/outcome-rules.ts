/**
 * The rules about effects whose outcome is unknown, and about what Holdfast says of an effect. They apply to jobs and
 * to runs.
 */
import { KEY_LIFETIME_MS } from './bank.ts'
import type { Ledger, RequestLine, Rules } from './ledger.ts'
import {
  flatten,
  isJobKind,
  isKeptEffect,
  isSingle,
  isWithin,
  keepsChildren,
  parentOf,
  runOf,
  SECONDS,
} from './program.ts'
import { isJobAt } from './risk-rules.ts'
import {
  findUnknown,
  isDecisionAbout,
  isKeptIn,
  isInconclusive,
  listUnknown,
} from './unknown-outcomes.ts'
import { listTimers } from './value-rules.ts'

/** Returns a step and the steps with children that contain it. */
function listSteps(ledger: Ledger, path: string): string[] {
  return ledger.statements.has(path) ? [path, ...listSteps(ledger, parentOf(runOf(path)))] : []
}

/** Returns the cycle in which what a request undoes had succeeded before the function reached another effect. */
function findCycleOfBoth(ledger: Ledger, undo: RequestLine, effect: string): string | undefined {
  const isNotice = undo.action === 'notify'
  const notified = `${undo.path}/${ledger.cycleOf(undo.path, undo.number)}`
  if (isNotice && isWithin(effect, notified)) return notified
  const revivedAt = ledger.repairs(/revived/, 0, undo.number).at(-1)?.number ?? 0
  const firstOf = (kind: 'reached' | 'received', path: string, start: string): number =>
    ledger
      .notes(kind, path)
      .find(({ number, value }) => number > revivedAt && value.startsWith(start))?.number ?? NaN
  for (const earlier of listSteps(ledger, isNotice ? parentOf(undo.path) : undo.path))
    for (const later of listSteps(ledger, effect))
      if (
        parentOf(earlier) === parentOf(later) &&
        firstOf('received', earlier, 'ok') < firstOf('reached', later, '')
      )
        return parentOf(later)
  return undefined
}

/** True if the function can go on without a step, which is then undone while its run goes forward. */
function mayBeDropped(ledger: Ledger, step: string): boolean {
  const statement = ledger.statements.get(step)
  return [...ledger.statements.values()].some(
    (each) =>
      ['race', 'any', 'allSettled', 'try'].includes(each.kind) &&
      flatten([each]).some((inner) => inner === statement),
  )
}

/** Returns the steps of its ancestors through which a run was canceled before it had ended. */
export function listCancelingSteps(ledger: Ledger, run: string): string[] {
  const step = parentOf(run)
  const isByParent = ledger.endings.get(run)?.failure?.message.startsWith('Its parent ') === true
  if (!isByParent || ledger.revivedAt > 0 || mayBeDropped(ledger, step)) return []
  return [step, ...listCancelingSteps(ledger, runOf(step))]
}

/** Returns the unknown effects that nothing can undo, and that have been in progress beside a step with children. */
export function listUnknownBeside(ledger: Ledger, step: string, before: number): RequestLine[] {
  const cycle = parentOf(step)
  const reachedAt = ledger.notes('reached', step)[0]?.number ?? Infinity
  return listUnknown(ledger, cycle, before).filter(({ path }) => {
    const beside = listSteps(ledger, path).find((each) => parentOf(each) === cycle) ?? step
    const [received] = ledger.notes('received', beside)
    // A child that has completed is found to be unsettled in its turn, which comes after that of the later steps.
    const isEarlier = (ledger.notes('reached', beside)[0]?.number ?? 0) < reachedAt
    const isUndoneLater = isEarlier && received?.value.startsWith('ok') === true
    const isOver = isUndoneLater || (received?.number ?? Infinity) < reachedAt
    const isFee = ledger.effectAt(path).role === 'fee'
    return beside !== step && isFee && !isOver && !isKeptIn(ledger, cycle, path)
  })
}

/** Returns the single attempts in a cycle that were sent before a time, and had no known outcome at that time. */
export function listOpenSingles(ledger: Ledger, cycle: string, atMs: number): RequestLine[] {
  return ledger.requests('post', cycle).filter((each) => {
    if (!isSingle(ledger.effectAt(each.path)) || each.atMs >= atMs) return false
    if (!isInconclusive(each)) return each.atMs + each.delaySeconds * 1_000 > atMs
    return !ledger.lines.some(
      (line) => line.number > each.number && line.atMs <= atMs && isDecisionAbout(each.path, line),
    )
  })
}

/** True if a cycle has waited at a time for a child job whose only attempt had not begun. */
export function awaitsSingleJob(ledger: Ledger, cycle: string, atMs: number): boolean {
  return ledger.requests('post', cycle).some(({ path, atMs: sentAtMs }) => {
    const effect = ledger.effectAt(path)
    const isPayment = isSingle(effect) && isJobKind(effect.via) && !isKeptIn(ledger, cycle, path)
    const reached = ledger.notes('reached', path).find(({ number }) => number > ledger.revivedAt)
    return isPayment && reached !== undefined && reached.atMs < atMs && atMs <= sentAtMs
  })
}

/** True if a worker that had lost the run has tried a transaction again, which another worker had committed. */
function isStaleDenial(ledger: Ledger, path: string, before: number): boolean {
  const [posting] = ledger.standing(path, before)
  const last = ledger.attempts('post', path).findLast(({ number }) => number < before)
  return ledger.effectAt(path).via === 'transaction' && posting !== undefined && last !== posting
}

/** True if the run of a step, or a descendant, has reached something that may have to be undone. */
function hasSomethingToUndo(ledger: Ledger, step: string): boolean {
  return ledger.notes('reached').some(({ path }) => {
    if (!isWithin(path, runOf(step))) return false
    const statement = ledger.statements.get(path)
    if (statement?.kind === 'effect') return statement.role === 'debit'
    // A completed child workflow is compensated as a whole, even if none of its steps has a compensation.
    if (statement !== undefined && 'runs' in statement)
      return !keepsChildren(statement) && (path !== step || statement.runs.length > 1)
    return ledger.runs.get(parentOf(path))?.workflow === 'notifying'
  })
}

/** The rules. */
export const OUTCOME_RULES: Rules = {
  *'no request is repeated after its key may have expired'(ledger) {
    for (const action of ['post', 'undo'] as const)
      for (const { key, path, atMs, number, posting } of ledger.requests(action)) {
        // A declared compensation only looks its call up, so a repetition finds nothing if the call was refused.
        if (action === 'undo' && ledger.effectAt(path).via === 'call' && posting === undefined)
          continue
        const earlier = ledger
          .requests(action, path)
          .filter((each) => key !== undefined && each.key === key && each.number < number)
        const settledAt = Math.max(
          ledger.lines.findLast((line) => line.number < number && isDecisionAbout(path, line))
            ?.number ?? 0,
          earlier.findLast((each) => each.isFinal)?.number ?? 0,
        )
        const first = earlier.find(
          (each) => each.number > settledAt && (isInconclusive(each) || each.outcome === 'applied'),
        )
        if (first !== undefined && atMs - first.atMs >= KEY_LIFETIME_MS)
          yield `line ${number} repeats line ${first.number}`
      }
  },

  *'nothing is undone before an effect whose outcome is unknown'(ledger) {
    for (const undo of [...ledger.requests('undo'), ...ledger.requests('notify')])
      for (const { path, number } of listUnknown(ledger, ledger.root, undo.number)) {
        const cycle = findCycleOfBoth(ledger, undo, path)
        if (cycle !== undefined && !isKeptIn(ledger, cycle, path))
          yield `line ${undo.number} comes while line ${number} is unknown`
      }
  },

  *'a canceled child undoes nothing beside an effect whose outcome is unknown'(ledger) {
    for (const { action, path, number } of [
      ...ledger.requests('undo'),
      ...ledger.requests('notify'),
    ]) {
      if (action === 'undo' && mayBeDropped(ledger, path)) continue
      for (const step of listCancelingSteps(ledger, action === 'undo' ? runOf(path) : path))
        for (const unknown of listUnknownBeside(ledger, step, number))
          yield `line ${number} comes while line ${unknown.number} is unknown`
    }
  },

  *'no timer overtakes a single attempt'(ledger, { isReliable }) {
    for (const { end } of listTimers(ledger)) {
      // A replay after a repair receives the old outcome again.
      if (end.value !== 'ok' || ledger.notes('received', end.path)[0] !== end) continue
      const cycle = parentOf(end.path)
      for (const { path, number } of listOpenSingles(ledger, cycle, end.atMs))
        if (!isKeptIn(ledger, cycle, path)) yield `line ${end.number} overtakes line ${number}`
    }
    for (const [path, { failure }] of ledger.endings) {
      if (failure?.reason !== 'timeout' || !isReliable || ledger.revivedAt > 0) continue
      const cycle = `${path}/${ledger.cycleOf(path)}`
      const dueMs = (ledger.notes('reached', cycle)[0]?.atMs ?? 0) + SECONDS.runTimeout * 1_000
      for (const each of listOpenSingles(ledger, cycle, dueMs + 1_000))
        if (
          each.atMs < dueMs - 1_000 &&
          ledger.effectAt(each.path).role === 'fee' &&
          !isKeptIn(ledger, cycle, each.path) &&
          ledger.standing(each.path).includes(each)
        )
          yield `the deadline of ${path} overtakes line ${each.number}`
    }
  },

  *'only an operator cancels a job after an inconclusive attempt'(ledger, { isReliable }) {
    const notes = [...ledger.notes('listed'), ...ledger.notes('canceled')]
    for (const { path, value, number, atMs } of notes) {
      const [status, ageMs = 0] = value.split(' ')
      const unknown = status === 'canceled' && findUnknown(ledger, path, number)
      if (!unknown || !isJobAt(ledger, path)) continue
      // A parent that says `compensate: false` does not care whether its child job has taken effect.
      if (!ledger.program.isJob && isKeptEffect(ledger.effectAt(path))) continue
      // A parent stops any attempt that is in flight, and the application only the first one. The job then has
      // `isOutcomeUnknown`. After a crash, an attempt stays in flight until its lease ends.
      const last = ledger.requests('post', path).findLast((each) => each.number < number) ?? unknown
      const hasEnded = atMs - Number(ageMs) > last.atMs + last.delaySeconds * 1_000 + 500
      if ((ledger.program.isJob && last !== unknown) || (hasEnded && isReliable))
        yield `line ${number} cancels line ${unknown.number}`
    }
  },

  *'a failure whose effect stands says that its outcome is unknown'(ledger, { isReliable }) {
    const refunds = ledger.requests('refund').filter((each) => !each.isOutcomeUnknown)
    for (const { path, number } of [...ledger.notes('denied'), ...refunds]) {
      const isEffect = ledger.statements.get(path)?.kind === 'effect'
      if (isEffect && !isReliable && isStaleDenial(ledger, path, number)) continue
      // The known effects of a child that has failed can stand, if they have no compensation.
      const hidden = isEffect
        ? ledger.standing(path, number)
        : listUnknown(ledger, path, number).filter(
            (each) =>
              !isKeptIn(ledger, path, each.path) && ledger.standing(each.path, number).length > 0,
          )
      for (const each of hidden) yield `line ${number} denies line ${each.number}`
    }
  },

  *'a run with nothing to undo is not parked because its retries have ended'(ledger) {
    const effects = ledger
      .notes('reached')
      .flatMap(({ path }) => ledger.statements.get(path) ?? [])
      .filter((each) => each.kind === 'effect')
    if (effects.some((each) => each.role === 'payout')) return
    for (const { path, value, number } of ledger.notes('stuck')) {
      const name = /^Step '(\w+)' needs an operator/.exec(value)?.[1]
      const own = `${path}/${ledger.cycleOf(path, number)}/${name}`
      const step = ledger.statements.get(own)
      if (step === undefined || value.includes('no longer retain')) continue
      if (step.kind === 'effect' && isSingle(step)) continue
      if (!hasSomethingToUndo(ledger, own) || (step.kind === 'effect' && isKeptEffect(step)))
        yield `${path}: ${value}`
    }
  },

  *'each displayed status agrees with the bank'(ledger) {
    for (const { path, value, number } of [...ledger.notes('shown'), ...ledger.notes('listed')]) {
      const [posting] = ledger.standing(path, number)
      const isEffect = ledger.statements.get(path)?.kind === 'effect'
      if ((value === 'none' || value === 'undone') && posting !== undefined)
        yield `line ${number} hides line ${posting.number}`
      if ((value === 'stands' || value === 'completed') && isEffect && posting === undefined)
        yield `line ${number} has no posting`
    }
  },
}
