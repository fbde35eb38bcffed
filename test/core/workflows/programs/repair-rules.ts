/**
 * The rules about the repairs of runs. All other rules apply to repaired runs too.
 */
import type { Line, Rules } from './ledger.ts'
import { isSingle, parentOf, runOf } from './program.ts'
import { isInconclusive, listUnreported } from './unknown-outcomes.ts'

/** The rules. */
export const REPAIR_RULES: Rules = {
  *'a repair asks for no more than it needs'(ledger, { isReliable }) {
    for (const { path, value: ending, number } of ledger.notes('ended')) {
      const [repair] = ledger.repairs(/revived/, number)
      if (path !== ledger.root) {
        if (repair?.path === path) yield `${path} was repaired without its parent`
        continue
      }
      if (repair === undefined) {
        const wouldPayTwice =
          listUnreported(ledger, path).length > 0 &&
          ledger.notes('refused', path).some(({ value }) => value.endsWith('risk duplicate'))
        if (ledger.repairs(/abandon/).length === 0 && !wouldPayTwice)
          yield `the run was ${ending}, and stays so`
        continue
      }
      const isEarlier = (line: Line): boolean => line.number < number
      const posts = ledger.requests('post').filter(isEarlier)
      const causes = {
        canceled:
          ledger.notes('canceled').length > 0 || ledger.runs.size > 1 || ending.endsWith('aborted'),
        compensated: [...ledger.requests('undo'), ...ledger.repairs(/^assume undone/)].some(
          isEarlier,
        ),
        duplicate:
          posts.some((each) => isSingle(ledger.effectAt(each.path)) || isInconclusive(each)) ||
          // A crash can lose a response.
          !isReliable ||
          ledger.notes('stuck').length > 0,
        handled:
          ledger.requests('notify').some(isEarlier) ||
          ledger.requests('refund').some(isEarlier) ||
          ledger.notes('sent').length > 0 ||
          ledger.runs.size > 1 ||
          // An attempt that has not reached the bank may still have had an effect, for all that the engine knows.
          [...ledger.statements.values()].some(
            (each) => each.kind === 'effect' && each.role === 'fee',
          ),
      }
      for (const [risk, hasCause] of Object.entries(causes))
        if (repair.value.includes(risk) && !hasCause) yield `nothing explains the risk '${risk}'`
    }
  },

  *'a repair does what its preview has shown'(ledger) {
    for (const { path, value, number } of ledger.notes('previewed')) {
      if (ledger.statements.get(path)?.kind !== 'effect' || ledger.repairs(/./, number).length > 0)
        continue
      const next = ledger.attempts('post', path).find((each) => each.number > number)
      if (value.startsWith('kept') && next !== undefined)
        yield `line ${next.number} repeats a kept step`
      const isCorrected = ledger.received(path, /corrected/) !== undefined
      if (value === 'corrected' && ledger.received(path, /^ok/) && !isCorrected)
        yield `${path} has its old result`
    }
    const { root, revivedAt } = ledger
    const step = `${root}/${ledger.cycleOf(root)}/${ledger.endings.get(root)?.failure?.step}`
    const wasRestarted = ledger.notes('ended', root).some(({ number }) => number < revivedAt)
    const isKept = ledger.notes('previewed', step).at(-1)?.value === 'kept-failure'
    if (
      wasRestarted &&
      !isKept &&
      // A worker parks the step if its key has expired by the workflow's `keyRetention`, which a repair does not know.
      ledger.repairs(/^assume failed/, revivedAt).every(({ path }) => path !== step) &&
      ledger.statements.get(step)?.kind === 'effect' &&
      ledger.attempts('post', step).every(({ number }) => number < revivedAt)
    )
      yield `${step} has ended the run again without an attempt`
  },

  *'a step does not run again while its fallback stands'(ledger) {
    for (const { path, seen, number } of ledger.standing(ledger.root))
      for (const [failed, value] of Object.entries(seen)) {
        const again = ledger
          .standing(failed)
          .find((each) => ledger.repairs(/^retry|^correct/, number, each.number).length > 0)
        if (value.startsWith('caught') && again !== undefined)
          yield `${again.path} and ${path} both stand`
      }
  },

  *'a step runs only while the effects before it stand'(ledger) {
    for (const { path, seen, number, context } of ledger.requests('post')) {
      const standing = ledger.standing(runOf(path), number).map((each) => `ok ${each.number}`)
      for (const [earlier, value] of Object.entries(context === undefined ? {} : seen))
        if (
          ledger.statements.get(earlier)?.kind === 'effect' &&
          value.startsWith('ok') &&
          !standing.includes(value)
        )
          yield `line ${number} relies on ${earlier}`
      const endedAt = ledger.notes('ended', ledger.root)[0]?.number ?? Infinity
      const isReached = ledger
        .notes('reached', parentOf(runOf(path)))
        .some((each) => endedAt < each.number && each.number < number)
      if (number > endedAt && runOf(path) !== ledger.root && !isReached)
        yield `line ${number} comes before its parent has reached it`
    }
  },
}
