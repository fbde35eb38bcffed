/**
 * The rules about the requests that the bank receives.
 */
import { RETRY } from './application.ts'
import { PAYOUT_ATTEMPTS } from './effects.ts'
import type { Ledger, RequestLine, Rules } from './ledger.ts'
import { isJobKind, isSingle, parentOf } from './program.ts'
import { findUnknown } from './unknown-outcomes.ts'

/** The undos since the last revival of steps whose success the function had. Only a run that goes back makes them. */
function listRollbacks(ledger: Ledger): RequestLine[] {
  const { evidence, revivedAt } = ledger
  return ledger
    .requests('undo')
    .filter(
      (undo) =>
        undo.number > revivedAt &&
        evidence.some(({ path, value }) => path === undo.path && value === `ok ${undo.posting}`),
    )
}

function listEarlier(ledger: Ledger, { action, path, number }: RequestLine): RequestLine[] {
  return ledger.requests(action, path).filter((each) => each.number < number)
}

const listAll = (ledger: Ledger): RequestLine[] => [
  ...ledger.requests('post'),
  ...ledger.requests('undo'),
]

/** The rules. */
export const EFFECT_RULES: Rules = {
  *'no effect happens twice'(ledger) {
    for (const { path, number, outcome } of ledger.requests('post'))
      if (outcome === 'applied' && ledger.standing(path, number).length > 0)
        yield `line ${number} repeats ${path}`
    for (const { path, number, outcome, posting } of ledger.requests('undo'))
      if (
        outcome === 'applied' &&
        posting !== undefined &&
        !ledger.standing(path, number).some((each) => each.number === posting)
      )
        yield `line ${number} undoes ${path} again`
  },

  *'a key belongs to one step, and changes only after an undo or a decline'(ledger, { keys }) {
    for (const request of listAll(ledger)) {
      const { key, action, path, number } = request
      if (key === undefined) continue
      const owner = `${action} ${path}`
      if ((keys.get(key) ?? owner) !== owner) yield `${owner} has the key of ${keys.get(key)}`
      keys.set(key, owner)
      const last = listEarlier(ledger, request).at(-1)
      if (action === 'undo' || last === undefined) continue
      const wasUndone = ledger
        .requests('undo', path)
        .some((each) => last.number < each.number && each.number < number)
      const isFree =
        wasUndone ||
        last.outcome === 'declined' ||
        (last.outcome === 'rejected' && findUnknown(ledger, path, number) === undefined) ||
        ledger.repairs(/^(assume failed|assume undone|repeat)/).some((each) => each.path === path)
      if (last.key === key ? wasUndone : !isFree) yield `line ${number} has the wrong key`
    }
  },

  *'a step keeps to its attempts'(ledger, { isReliable }) {
    const { evidence } = ledger
    for (const request of listAll(ledger)) {
      const { path, number, action } = request
      const effect = ledger.effectAt(path)
      const { via, role } = effect
      const earlier = listEarlier(ledger, request).filter((each) => {
        const isUnknown =
          isSingle(effect) && !(each.hasResponse && /declined|rejected/.test(each.outcome))
        const renewal = isUnknown ? /assume failed|duplicate/ : /./
        return (
          each.outcome !== 'busy' &&
          each.key === request.key &&
          ledger.repairs(renewal, each.number, number).length === 0
        )
      })
      const limit = role === 'payout' ? PAYOUT_ATTEMPTS : RETRY.maxAttempts
      const isLimited = isReliable && via === 'step' && action === 'post'
      if (earlier.length >= (isSingle(effect) ? 1 : isLimited ? limit : Infinity))
        yield `line ${number} is attempt ${earlier.length + 1}`
      const hasSucceeded =
        isReliable &&
        !isJobKind(via) &&
        earlier.some((each) => each.hasResponse && each.outcome === 'applied' && action === 'undo')
      const isSaved =
        action === 'post' &&
        evidence.some(
          (each) => each.path === path && each.number < number && each.value.startsWith('ok'),
        )
      if (hasSucceeded || isSaved) yield `line ${number} repeats a step that has finished`
    }
  },

  *'nothing is compensated across a payout'(ledger) {
    for (const { path, number } of listRollbacks(ledger))
      for (const payout of ledger.payouts(parentOf(path)))
        yield `line ${number} undoes ${path}, but line ${payout.number} pays`
    for (const { path, number } of ledger.requests('notify'))
      if (number > ledger.revivedAt && ledger.payouts(path).length > 0)
        yield `onCompensated of ${path} has run`
  },

  *'compensations run in reverse order, with the results of their steps'(ledger) {
    for (const { path, number, receipt, posting, context } of listRollbacks(ledger)) {
      if (context !== undefined && receipt !== posting)
        yield `line ${number} has the output ${receipt}`
      const endedAt = ledger.received(path, /^ok/)?.number ?? Infinity
      for (const later of ledger.undoable(parentOf(path), number)) {
        const step = later.path.split('/', path.split('/').length).join('/')
        const reached = ledger.notes('reached', step).find((each) => each.number > ledger.revivedAt)
        if ((reached?.number ?? 0) > endedAt && later.number > endedAt)
          yield `line ${number} undoes ${path} before ${later.path}`
      }
    }
    for (const { path, number } of ledger.requests('notify'))
      if (number > ledger.revivedAt)
        for (const left of ledger.undoable(`${path}/${ledger.cycleOf(path)}`, number))
          yield `onCompensated has run before ${left.path} was undone`
  },

  *'a caught step is compensated before the next one starts'(ledger) {
    for (const { path, seen, number } of ledger.requests('post'))
      for (const [failed, value] of Object.entries(seen)) {
        const isNext =
          (ledger.notes('reached', path)[0]?.number ?? 0) >
          (ledger.received(failed, /^caught/)?.number ?? Infinity)
        if (value.startsWith('caught') && isNext && ledger.undoable(failed, number).length > 0)
          yield `line ${number} comes before the undo of ${failed}`
      }
  },

  *'a payout that has lost does not start'(ledger) {
    for (const { path, hasLost, attempt, number } of ledger.requests('post'))
      if (
        hasLost === true &&
        attempt === 1 &&
        ledger.effectAt(path).role === 'payout' &&
        ledger.attempts('post', path)[0]?.number === number
      )
        yield `line ${number}`
  },

  *'a step has the AsyncLocalStorage of its caller'(ledger) {
    for (const { path, context = path, number } of ledger.requests('post'))
      if (context !== path) yield `line ${number} has '${context}'`
  },

  *'a run takes one side of a change'(ledger) {
    const pathOf = new Map([...ledger.statements].map(([path, each]) => [each, path]))
    for (const [path, change] of ledger.statements) {
      if (change.kind !== 'change') continue
      const sides = [...change.removed, ...change.added].flatMap((each) =>
        ledger.standing(pathOf.get(each) ?? ''),
      )
      if (sides.length > 1) yield `both sides of ${path} stand`
      const values = ledger.notes('reached', path).map(({ value }) => value)
      // A replay that does not fit can reach the line too, but it tries both values.
      if (
        values.length > 0 &&
        values.every((each) => each.startsWith('false')) &&
        !values.includes('false in release 1')
      )
        yield `${path} is false for a new run`
    }
  },
}
