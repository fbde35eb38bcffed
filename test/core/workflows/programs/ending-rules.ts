/**
 * The rules about how runs end, and about the answers that clients were given.
 */
import { directStepOf } from './interpreter.ts'
import type { Ledger, Rules } from './ledger.ts'
import { awaitsSingleJob, listOpenSingles } from './outcome-rules.ts'
import { flatten, isWithin, parentOf, runOf, SECONDS } from './program.ts'

const lastCycleOf = (ledger: Ledger, run: string): string => `${run}/${ledger.cycleOf(run)}`

/** True if the reason names two waits that the program runs side by side. */
function hasRivalWaits(ledger: Ledger, run: string, reason: string): boolean {
  const names = /Steps '(\w+)' and '(\w+)' both accept/.exec(reason)?.slice(1) ?? []
  const waits = names.map((name) => ledger.statements.get(`${lastCycleOf(ledger, run)}/${name}`))
  return [...ledger.statements.values()].some((each) => {
    const branches =
      'branches' in each ? each.branches : each.kind === 'later' ? [[each.step], each.body] : []
    const places = waits.map((wait) =>
      branches.findIndex((all) => wait && flatten(all).includes(wait)),
    )
    // A helper can also go on after its `Promise.all` has failed.
    return places[0] !== places[1] && (!places.includes(-1) || each.kind === 'all')
  })
}

/**
 * True if a run aborts after a payout, has ended without awaiting a step that has failed or paid, or has two waits for
 * one event.
 */
function hasMistake(ledger: Ledger, run: string, reason: string): boolean {
  if (hasRivalWaits(ledger, run, reason)) return true
  const name = /Step '(\w+)' has (?:failed, but it is not awaited|lost a race)/.exec(reason)?.[1]
  const step = `${lastCycleOf(ledger, run)}/${name}`
  const isDeferred = [...ledger.statements.values()].some(
    (each) => each.kind === 'later' && each.step === ledger.statements.get(step),
  )
  const isRacing = [...ledger.statements.values()].some(
    (each) =>
      (each.kind === 'race' || each.kind === 'any') &&
      flatten([each]).some((inner) => inner === ledger.statements.get(step)),
  )
  // A helper that loses a race can be stopped before its `await`.
  if (isDeferred && (isRacing || ledger.received(step, /./) === undefined)) return true
  if (isRacing && ledger.payouts(step).length > 0) return true
  const aborts = ledger
    .notes('reached')
    .some(({ path }) => isWithin(path, run) && ledger.statements.get(path)?.kind === 'abort')
  return aborts && ledger.payouts(run).length > 0
}

/** The rules. */
export const ENDING_RULES: Rules = {
  *'a correct program is never parked as a mistake'(ledger) {
    for (const { path, value } of ledger.notes('stuck'))
      if (!value.includes('needs an operator') && !hasMistake(ledger, path, value))
        yield `${path}: ${value}`
  },

  *'every run ends'(ledger) {
    if (!ledger.endings.has(ledger.root)) yield 'the run does not exist'
    for (const [path, { status, steps, endedAt, error = '' }] of ledger.endings)
      if (endedAt === undefined) yield `${path} is ${status} at ${steps.join()}. ${error}`
    // A child that aborts, times out or was abandoned cannot complete, and after a payout its parent cannot fail.
    for (const { path } of ledger.repairs(/^abandon in the end/)) {
      const reason = ledger.notes('stuck', path).at(-1)?.value ?? ''
      if (!hasMistake(ledger, path, reason) && !/The run timed out|ended as abandoned/.test(reason))
        yield `no repair continues ${path}: ${reason}`
    }
  },

  *'a completed cycle keeps exactly the effects that its function has received'(ledger) {
    // These can succeed without a report from the function.
    const direct = new Set(
      [...ledger.statements.values()].flatMap((each) =>
        'branches' in each
          ? each.branches.map((branch) => directStepOf(each, branch))
          : each.kind === 'later'
            ? each.step
            : [],
      ),
    )
    const { evidence } = ledger
    for (const [path, step] of ledger.statements) {
      const run = runOf(path)
      if (
        ledger.endings.get(run)?.status !== 'completed' &&
        parentOf(path) === lastCycleOf(ledger, run)
      )
        continue
      const { value = '' } = evidence.findLast((each) => each.path === path) ?? {}
      const receipt = /^ok (\d+)$/.exec(value)?.[1]
      if (
        receipt !== undefined &&
        !ledger.standing(run).some(({ number }) => number === Number(receipt))
      )
        yield `${path} does not stand`
      const mayHaveSucceeded =
        direct.has(step) ||
        ledger.notes('received', path).some((each) => each.value.startsWith('ok')) ||
        ledger.payouts(path).length > 0
      if (value.startsWith('caught') || !mayHaveSucceeded)
        for (const left of ledger.undoable(path)) yield `${left.path} was not undone`
    }
  },

  *'a run that has gone back leaves nothing behind'(ledger) {
    for (const [path, { status }] of ledger.endings) {
      const cycle = lastCycleOf(ledger, path)
      const notices = ledger.requests('notify').filter((each) => each.path === path)
      const recent = notices.filter(({ number }) => number > ledger.revivedAt)
      if (recent.length > Number(status === 'compensated'))
        yield `${path} is ${status} after ${recent.length} onCompensated`
      if (status !== 'compensated' && status !== 'failed') continue
      for (const left of [...ledger.undoable(cycle), ...ledger.payouts(cycle)])
        yield `${path} is ${status}, but ${left.path} stands`
      if (
        ledger.runs.get(path)?.workflow === 'notifying' &&
        notices.length + ledger.payouts(path).length === 0
      )
        yield `${path} has skipped onCompensated`
    }
  },

  *'a run is failed if a step has failed and nothing was undone'(ledger, { isReliable }) {
    if (ledger.repairs(/./).length > 0) return
    for (const [path, { status, failure }] of ledger.endings) {
      const cycle = lastCycleOf(ledger, path)
      const notices = ledger
        .requests('notify', path)
        .filter((each) => each.path === path || isWithin(each.path, cycle))
      const isUndone = ledger.requests('undo', cycle).length + notices.length > 0
      const hasFailed = failure?.reason === 'failed' || failure?.reason === 'refused'
      if (status === 'failed' && (isUndone || !hasFailed)) yield `${path} is failed`
      if (
        status === 'compensated' &&
        isReliable &&
        hasFailed &&
        !isUndone &&
        ledger.runs.size === 1
      )
        yield `${path} is compensated`
    }
  },

  *'a run goes back only for a reason'(ledger, { isReliable }) {
    for (const [path, { status, failure }] of ledger.endings) {
      const isTimed = ledger.runs.get(path)?.workflow === 'timed'
      if (failure?.reason === 'timeout' && !isTimed) yield `${path} has no timeout`
      if (
        failure?.reason === 'canceled' &&
        path === ledger.root &&
        ledger.notes('canceled', path).length === 0
      )
        yield `nobody has canceled ${path}`
      if (status === 'abandoned' && ledger.repairs(/^abandon/).length === 0)
        yield `nobody has abandoned ${path}`
      if (!isTimed || !isReliable) continue
      const cycle = lastCycleOf(ledger, path)
      const dueMs = (ledger.notes('reached', cycle).at(-1)?.atMs ?? 0) + SECONDS.runTimeout * 1_000
      const posts = ledger.requests('post', cycle)
      const isCommitted = posts.some((each) => ledger.effectAt(each.path).role === 'payout')
      const isHeld = [dueMs - 1, dueMs + 1_000].some(
        (atMs) =>
          listOpenSingles(ledger, cycle, atMs).length > 0 || awaitsSingleJob(ledger, cycle, atMs),
      )
      if (
        !isCommitted &&
        !isHeld &&
        ledger.notes('stuck').length === 0 &&
        posts.some(
          (each) =>
            runOf(each.path) === path && each.context !== undefined && each.atMs > dueMs + 1_000,
        )
      )
        yield `${path} has gone on after its timeout`
      const undo = ledger
        .requests('undo', cycle)
        .find(
          (each) =>
            each.number > ledger.revivedAt &&
            runOf(each.path) === path &&
            each.seen[each.path]?.startsWith('ok'),
        )
      if (failure?.reason === 'timeout' && undo && undo.atMs < dueMs - 3_000)
        yield `${path} has timed out early`
    }
  },

  *'the answers to clients are true'(ledger) {
    if (ledger.notes('started').filter(({ value }) => value === 'new').length !== 1)
      yield 'the run has not started once'
    for (const { path, value, number } of ledger.notes('canceled')) {
      if (ledger.repairs(/canceled.*revived/, number).length > 0) continue
      const { status } = ledger.endings.get(path) ?? {}
      const paid = ledger.payouts(path)
      if (
        value === 'canceled' &&
        (status === 'completed' || paid.some((each) => each.number > number))
      )
        yield `${path} has gone on after line ${number}`
      if (value === 'canceled' && ledger.payouts(lastCycleOf(ledger, path)).length > 0)
        yield `line ${number} was too late`
      if (value === 'pending' && status === 'completed' && paid.length === 0)
        yield `${path} has completed without a payout`
      if (
        value === 'too-late' &&
        paid.length === 0 &&
        path === ledger.root &&
        status !== 'completed'
      )
        yield `line ${number} was not too late`
      if (value !== 'not-found')
        for (const each of ledger.requests('post', `${path}/${ledger.cycleOf(path, number) + 1}`))
          yield `line ${each.number} is in a cycle after the cancellation`
    }
  },

  *'an abandoned tree does nothing more'(ledger) {
    for (const { path, atMs } of ledger.repairs(/^abandon/))
      for (const each of [...ledger.requests('post', path), ...ledger.requests('undo', path)])
        if (each.atMs > atMs + 1_000) yield `line ${each.number}`
  },
}
