/**
 * The rules about what a function receives from its steps, waits and sleeps.
 */
import { RETRY } from './application.ts'
import type { Ledger, Note, Rules } from './ledger.ts'
import { flatten, isSingle, parentOf, runOf } from './program.ts'
import { findUnknown } from './unknown-outcomes.ts'

/** How late a reliable worker may notice a timer or an event. */
const LATENESS_MS = 3_000

/** Returns an event such as `hold:2` from an answer or a value. */
const eventIn = (value: string): string | undefined => /\w+:\d/.exec(value)?.[0]

/** Returns the waits of a run that have received an event. */
function listTakers(
  values: readonly { path: string; value: string }[],
  run: string,
  event: string | undefined,
): string[] {
  return [
    ...new Set(
      values
        .filter(({ path, value }) => runOf(path) === run && eventIn(value) === event)
        .map(({ path }) => path),
    ),
  ]
}

/** True if a helper has received a value after its `Promise.all` had failed, so that no result of the run has it. */
function isInRemainingHelper(ledger: Ledger, { path, value, number }: Note): boolean {
  const caught = ledger
    .notes('received')
    .filter((each) => each.number < number && each.value.startsWith('caught'))
    .map((each) => ledger.statements.get(each.path))
  return [...ledger.statements.values()].some((each) => {
    const steps = each.kind === 'all' && !value.endsWith('(lost)') ? flatten([each]) : []
    const isOwn = steps.some((step) => step === ledger.statements.get(path))
    return isOwn && steps.some((step) => caught.includes(step))
  })
}

/** True if the operator has found a cycle parked for a step whose last request precedes a time. */
function wasParkedAt(ledger: Ledger, cycle: string, atMs: number): boolean {
  return ledger.notes('stuck').some(({ value, number }) => {
    const name = /^Step '(\w+)' needs an operator/.exec(value)?.[1]
    const last = ledger
      .requests('post', `${cycle}/${name}`)
      .findLast((each) => each.number < number)
    return last !== undefined && last.atMs <= atMs
  })
}

/** Returns the sleeps and waits whose outcomes a function has received. */
export function listTimers(ledger: Ledger) {
  return ledger.notes('received').flatMap((end) => {
    const timer = ledger.statements.get(end.path)
    const [begin] = ledger.notes('reached', end.path)
    return timer && 'seconds' in timer && begin
      ? { timer, begin, end, dueMs: begin.atMs + timer.seconds * 1_000 }
      : []
  })
}

/** The rules. */
export const VALUE_RULES: Rules = {
  *'a replay sees the values of the first execution'(ledger) {
    for (const [path, all] of Map.groupBy(ledger.evidence, (each) => each.path)) {
      const values = new Set(all.map(({ value }) => value))
      // A branch without steps wins its race, and a release that has no `since` there runs other code.
      const statement = ledger.statements.get(path)
      const dependsOnRelease = flatten(
        statement && 'branches' in statement ? [statement] : [],
      ).some((each) => each.kind === 'change' && each.added.length === 0)
      if (values.size > 1 && !dependsOnRelease) yield `${path} was ${[...values].join(', and ')}`
    }
  },

  *'a result is what the bank or the children have returned'(ledger) {
    for (const { path, value, number } of ledger.evidence) {
      const step = ledger.statements.get(path)
      if (step === undefined || !value.startsWith('ok')) continue
      if (
        step.kind === 'effect' &&
        !ledger.requests('post', path).some((each) => value === `ok ${each.number}`)
      )
        yield `${path} was ${value}`
      if (!('runs' in step) || number < Infinity) continue
      const completed = step.runs.filter(
        (_, index) => ledger.endings.get(`${path}/${index}`)?.status === 'completed',
      ).length
      const failed = step.runs.length - completed
      if (
        failed > step.maxFailures ||
        value !== (step.kind === 'child' ? `ok ${path}/0` : `ok ${completed}/${failed}`)
      )
        yield `${path} was ${value}, but ${completed} children have completed`
    }
  },

  *'a payout that may have happened never reaches a catch'(ledger, { isPunctual }) {
    for (const { path, value, number } of ledger.notes('received')) {
      // If that commit has succeeded, the fence discards this execution. The last loop checks that.
      if (value.startsWith('ok') || value.endsWith('HF_DB_COMMIT_UNKNOWN')) continue
      // A `fanOut` fails for one child while the others still run, so one can pay before a late worker has passed on
      // the error. The function is then rewound before its `catch` runs a step, which the last loop checks.
      if (!isPunctual && ledger.statements.get(path)?.kind === 'fanOut') continue
      for (const payout of ledger.payouts(path, number))
        yield `${path} has thrown after line ${payout.number}`
      for (const [each, all] of Map.groupBy(
        ledger.requests('post', path).filter((line) => line.number < number),
        (line) => line.path,
      )) {
        const isKnown =
          findUnknown(ledger, each, number) === undefined &&
          (/declined|rejected/.test(all.at(-1)?.outcome ?? '') ||
            ledger.repairs(/assume failed/).some((line) => line.path === each))
        if (ledger.effectAt(each).role === 'payout' && !isKnown)
          yield `${path} has thrown while ${each} was unknown`
      }
    }
    for (const { path, value } of ledger.evidence)
      if (value.startsWith('caught') && ledger.payouts(path).length > 0)
        yield `${path} has paid after it was caught`
  },

  *'an error has a cause, and its code'(ledger, { isReliable }) {
    for (const { path, value, number } of ledger.notes('received')) {
      const [outcome, code] = value.split(' ')
      const step = ledger.statements.get(path)
      if (outcome === 'ok' || ledger.repairs(/assume failed|abandon/, 0, number).length > 0)
        continue
      // Children that have lost are canceled before a payout starts.
      const mayHaveLost = [...ledger.statements.values()].some(
        (each) => 'branches' in each && step && flatten([each]).includes(step),
      )
      if (code === 'canceled' && mayHaveLost) continue
      if (step?.kind === 'effect') {
        const attempts = ledger.attempts('post', path).filter((each) => each.number < number)
        const last = attempts.at(-1)
        const isDeclined = last?.outcome === 'declined' && last.hasResponse
        const isThrown = last?.outcome === 'error' && last.context !== undefined
        if (code === 'declined' && !attempts.some((each) => each.outcome === 'declined'))
          yield `${path} was not declined`
        if (!isReliable || last?.outcome === 'rejected') continue
        if (
          isDeclined
            ? code !== 'declined' && code !== 'rejected'
            : isThrown && code !== (step.failsOnError ? 'Error:' : 'unavailable')
        )
          yield `${path} has the code ${code}`
        // A long `retryAfter` uses up `maxDuration`.
        const mayEndEarly = isDeclined || step.failsOnError || step.script.includes('throttled')
        if (!mayEndEarly && attempts.length < RETRY.maxAttempts) yield `${path} has given up early`
      } else if (step && 'runs' in step && ledger.repairs(/./, number).length === 0) {
        // A worker that has lost its lease finds the children's IDs in use, but cannot save that failure.
        if (
          !isReliable &&
          !ledger.evidence.some((each) => each.path === path && each.value === value)
        )
          continue
        const failures = step.runs.flatMap(
          (_, index) => ledger.endings.get(`${path}/${index}`)?.failure ?? [],
        )
        if (failures.length <= step.maxFailures)
          yield `${path} has thrown after ${failures.length} failures`
        if (!failures.some((each) => (each.code?.split(' ')[0] ?? code) === code))
          yield `${path} has the code ${code}`
      }
    }
  },

  *'a worker that ends a run warns about the events that are left over'(ledger, { isReliable }) {
    for (const [path, { status, leftOver }] of ledger.endings) {
      // An event that comes after the end is kept too, but its sender learns that.
      const late = new Set(
        ledger.notes('sent', path).map(({ value }) => /^(.*) too-late$/.exec(value)?.[1]),
      )
      const isDue = isReliable && status === 'completed' && leftOver.some((each) => !late.has(each))
      if (isDue && ledger.notes('warned', path).length === 0) yield path
    }
  },

  *'an accepted event is taken once, or is left over'(ledger) {
    const { evidence } = ledger
    for (const { path: run, value } of ledger.notes('sent')) {
      const [event, ending] = [eventIn(value), ledger.endings.get(run)]
      if (ending === undefined) continue
      const left = ending.leftOver.filter((each) => each === event).length
      const takers = listTakers(evidence, run, event)
      // A run may have taken an event without acting on it, if it has then gone back.
      const unconfirmed = ledger
        .notes('received')
        .filter(
          (each) =>
            ending.status !== 'completed' ||
            each.number < ledger.revivedAt ||
            isInRemainingHelper(ledger, each),
        )
      const possible = [...takers, ...listTakers(unconfirmed, run, event)]
      if (left + takers.length > 1) yield `${event} of ${run} counts ${left + takers.length} times`
      if (left + possible.length === 0 && !value.endsWith('too-late'))
        yield `${event} of ${run} is lost`
    }
  },

  *'a wait takes the oldest matching event, unless it has lost'(ledger) {
    const { evidence } = ledger
    for (const { timer, end, dueMs } of listTimers(ledger)) {
      const { path, value } = end
      if (
        timer.kind !== 'wait' ||
        !evidence.some((each) => each.path === path && each.value === value)
      )
        continue
      const taken = eventIn(value)
      if (value.endsWith('(lost)')) {
        if (taken !== undefined) yield `${path} has lost, but has taken ${taken}`
        continue
      }
      const pattern = new RegExp(`^${timer.type}:${timer.isOddOnly ? '[13]' : ''}`)
      const matching = ledger.notes('sent', runOf(path)).filter((each) => pattern.test(each.value))
      const own = matching.find((each) => eventIn(each.value) === taken)
      if (taken !== undefined && own === undefined) yield `${path} has taken ${taken}`
      const earlier = ledger
        .notes('received')
        .filter((each) => each.number < end.number && each.path !== path)
      for (const sent of matching) {
        const isOlder = own === undefined ? sent.atMs < dueMs : sent.number < own.number
        if (
          isOlder &&
          !/too-late|duplicate/.test(sent.value) &&
          listTakers(earlier, sent.path, eventIn(sent.value)).length === 0
        )
          yield `${path} has skipped line ${sent.number}`
      }
    }
  },

  *'no timer ends while a payout of its run is unknown'(ledger) {
    for (const { end } of listTimers(ledger)) {
      if (eventIn(end.value) !== undefined || ledger.repairs(/./, 0, end.number).length > 0)
        continue
      const own = ledger
        .requests('post')
        .filter(({ path, number }) => parentOf(path) === parentOf(end.path) && number < end.number)
      for (const { path, outcome, hasResponse } of new Map(
        own.map((each) => [each.path, each]),
      ).values())
        if (ledger.effectAt(path).role === 'payout' && (outcome === 'error' || !hasResponse))
          yield `line ${end.number} overtakes ${path}`
    }
  },

  *'a timer ends on time'(ledger, { isReliable }) {
    for (const { begin, end, dueMs } of listTimers(ledger)) {
      const sent = ledger
        .notes('sent', runOf(end.path))
        .find(({ value }) => eventIn(value) === eventIn(end.value))
      // In real time, the note of the beginning can arrive late.
      if (sent === undefined && end.atMs < dueMs - 500) yield `${end.path} has ended early`
      const mayBeHeld = ledger
        .attempts('post', parentOf(end.path))
        .map(({ path }) => ledger.effectAt(path))
        .some((each) => each.role === 'payout' || isSingle(each))
      if (
        !isReliable ||
        mayBeHeld ||
        wasParkedAt(ledger, parentOf(end.path), dueMs) ||
        end.value.endsWith('(lost)') ||
        ledger.repairs(/./, 0, end.number).length > 0
      )
        continue
      if (end.atMs > Math.max(begin.atMs, sent?.atMs ?? dueMs) + LATENESS_MS)
        yield `${end.path} has ended late`
      if (sent !== undefined && sent.atMs > dueMs)
        yield `${end.path} has taken an event from after its timeout`
    }
  },
}
