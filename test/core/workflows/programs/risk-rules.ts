/**
 * The rules about what a repair may do without naming a risk. They apply to jobs and to runs.
 *
 * The application acts on everything that it learns: on `onFailed`, on `onCompensated`, and on each answer of a client.
 */
import type { Ledger, Note, Rules } from './ledger.ts'
import { isJobKind, isSingle, isWithin, parentOf, runOf, SECONDS } from './program.ts'

/** True if a path is that of an effect which a job has. */
export function isJobAt(ledger: Ledger, path: string): boolean {
  const statement = ledger.statements.get(path)
  return statement?.kind === 'effect' && isJobKind(statement.via)
}

/** Returns the repairs after a line that have let some work go forward again. */
function listRevivals(ledger: Ledger, path: string, after: number): Note[] {
  if (isJobAt(ledger, path))
    return ledger.repairs(/^retry/, after).filter((each) => each.path === path)
  return path === ledger.root ? ledger.repairs(/revived/, after).slice(0, 1) : []
}

/** True if a repair between two lines has named a risk. */
function isAllowed(ledger: Ledger, risk: string, after: number, before: number): boolean {
  return ledger.repairs(new RegExp(`allowing ${risk}`), after, before).length > 0
}

/** The rules. */
export const RISK_RULES: Rules = {
  *'every way to ask for a repair decides alike'(ledger) {
    for (const { value } of ledger.notes('disagreed')) yield value
  },

  *'every job ends'(ledger) {
    for (const { path, value } of ledger.notes('stuck'))
      if (isJobAt(ledger, path)) yield `${path} is ${value}`
  },

  *'work does not go on after its failure was booked'(ledger) {
    for (const booked of [...ledger.requests('refund'), ...ledger.requests('notify')])
      for (const { number } of ledger.requests('post', booked.path))
        if (number > booked.number && !isAllowed(ledger, 'handled', booked.number, number))
          yield `line ${number} follows line ${booked.number}`
  },

  *'a repair repeats nothing that was undone'(ledger) {
    const { revivedAt } = ledger
    for (const { path, number } of ledger.requests('undo')) {
      const again = ledger.requests('post', path).find((each) => each.number > number)
      // After a pivot, the engine itself repeats a step that it has undone.
      if (again === undefined || number > revivedAt || again.number < revivedAt) continue
      if (!isAllowed(ledger, 'compensated', number, again.number))
        yield `line ${again.number} follows line ${number}`
    }
  },

  *'a repair contradicts no answer'(ledger) {
    // A run for which a cancellation is too late goes on, which is what its client was told.
    const cancellations = ledger
      .notes('canceled')
      .filter(
        ({ path, value }) =>
          value === 'canceled' || (value === 'too-late' && isJobAt(ledger, path)),
      )
    const lateEvents = ledger.notes('sent').filter(({ value }) => value.endsWith('too-late'))
    const answers = [
      ...cancellations.map(({ path, number }) => ({ path, number, risk: 'canceled' })),
      ...lateEvents.map(({ path, number }) => ({ path, number, risk: 'handled' })),
    ]
    for (const { path, number, risk } of answers)
      for (const repair of listRevivals(ledger, path, number).slice(0, 1))
        if (!repair.value.includes(`allowing ${risk}`))
          yield `line ${repair.number} contradicts line ${number}`
  },

  *'no effect stands on a result that a repair has replaced'(ledger) {
    for (const { path, seen, number, context } of ledger.standing(ledger.root))
      for (const [earlier, value] of Object.entries(context === undefined ? {} : seen)) {
        const [now] =
          ledger.statements.get(earlier)?.kind === 'effect' ? ledger.standing(earlier) : []
        if (now === undefined || !value.startsWith('ok') || now.number < number) continue
        const receivedAt = ledger.notes('received', earlier)[0]?.number ?? Infinity
        const isUser = (ledger.notes('reached', path)[0]?.number ?? 0) > receivedAt
        const isKept = ledger.requests('post', path).every((each) => each.number < now.number)
        const isOnWay = ledger.notes('received', path).some((each) => each.value.startsWith('ok'))
        if (isUser && isKept && isOnWay && !isAllowed(ledger, 'handled', number, now.number))
          yield `line ${number} has used ${earlier}, which is now line ${now.number}`
      }
  },

  *'an unknown outcome waits for an operator'(ledger, { isReliable }) {
    for (const { path, number, atMs, outcome, hasResponse } of ledger.requests('post')) {
      if (!isSingle(ledger.effectAt(path)) || (hasResponse && outcome !== 'error')) continue
      const settledAt = ledger.repairs(/./, number)[0]?.number ?? Infinity
      const isReaction = (line: Ledger['lines'][number]): boolean => {
        if (line.kind === 'request')
          return line.action === 'notify'
            ? isWithin(path, line.path) &&
                parentOf(path).endsWith(`/${ledger.cycleOf(runOf(path))}`)
            : line.action !== 'post' && line.path === path
        if (line.kind === 'received') return line.path === path && !line.value.startsWith('ok')
        const isParked = isReliable && line.atMs > atMs + (SECONDS.stepTimeout + 3) * 1_000
        return (
          line.kind === 'canceled' && line.path === path && line.value === 'canceled' && isParked
        )
      }
      const wasCanceled = ledger
        .notes('canceled', path)
        .some(
          (each) =>
            each.value === 'canceled' && each.atMs <= atMs + (SECONDS.stepTimeout + 3) * 1_000,
        )
      const reaction = ledger.lines.find(
        (line) => number < line.number && line.number < settledAt && isReaction(line),
      )
      if (reaction !== undefined && !wasCanceled)
        yield `line ${reaction.number} takes line ${number} for a failure`
    }
  },
}
