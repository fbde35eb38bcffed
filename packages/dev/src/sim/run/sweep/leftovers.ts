/**
 * Checks that a workflow which has failed or was compensated leaves nothing behind, however many requests it spanned.
 *
 * A compensation does not restore the old rows: a reservation stays, marked as released. So the check looks at
 * quantities that do not add up, and at rows and effects that nothing has tried to undo.
 */
import { ON_COMPENSATED } from 'holdfast/internal'
import {
  type Difference,
  formatChanges,
  formatValue,
  listQuantities,
} from '../../checks/data/compare.ts'
import {
  namesCounter,
  namesHold,
  namesLog,
  namesReservation,
  namesState,
} from '../../checks/data/names.ts'
import { identifyRow, type RowChange } from '../../checks/data/snapshot.ts'
import {
  type Allow,
  formatAllowLine,
  isCallAllowed,
  withLeftovers,
} from '../../checks/verdict/allow.ts'
import type { Place } from './place.ts'
import type { Played } from './play.ts'
import type { Problem } from './problem.ts'
import {
  isMessage,
  isPreparation,
  isReversal,
  isUpload,
  listEffects,
  toRow,
  type VendorCall,
} from './vendor-calls.ts'

type Event = Played['workflowEvents'][number]

interface Write extends RowChange {
  readonly place: Place
  /** The table and the primary key. */
  readonly row: string
}

/** Returns the first thing that a failed run of a workflow has not undone. */
export function findLeftover(played: Played, allow: Allow = {}): Problem | undefined {
  const runs = Map.groupBy(played.workflowEvents, ({ workflow, id }) => `${workflow} ${id}`)
  for (const events of runs.values()) {
    const end = events.findLast(({ change }) => change === 'compensated' || change === 'failed')
    if (end === undefined) continue
    // Each cycle of a run that starts again is complete in itself.
    const own = events.slice(events.findLastIndex(({ change }) => change === 'repeated') + 1)
    const problem = new FailedRun(played, own, end, withLeftovers(allow)).findLeftover()
    if (problem !== undefined) return problem
  }
  return undefined
}

/** Finds the only command that a request has sent to another service before it was refused. */
export function findLoneCommand(played: Played, allow: Allow = {}): Problem | undefined {
  const { sent, places, commits, disturbed } = played
  const { data } = withLeftovers(allow)
  for (const [position, { request, replies }] of disturbed ? [] : sent.entries()) {
    if (replies[0]?.kind !== 'refused') continue
    const [command, ...others] = places.filter(
      (each) => each.request === position && each.kind === 'call',
    )
    // A vendor can decline with a successful status, and its rows would not show that.
    if (command?.phase !== 'request' || command.role === 'vendor' || others.length > 0) continue
    const rows = commits
      .filter(
        ({ place }) => place.request === position && place.name.endsWith(` in ${command.call}`),
      )
      .flatMap(({ changes }) => changes)
      .filter(({ table }) => !namesLog(table) && data?.includes(table) !== true)
    const values = JSON.stringify(rows.map(({ after = {} }) => Object.values(after)))
    if (rows.length === 0 || /declin|den(?:y|ied)|fail|reject|refus|false/i.test(values)) continue
    return {
      detail: `${request.name} was refused, but nothing has undone its call to ${command.call}`,
      evidence: [
        ...formatChanges(rows),
        formatAllowLine({ leftovers: rows.map(({ table }) => table) }),
      ],
      sites: [{ played, place: command }],
    }
  }
  return undefined
}

/** True if a request that has failed may end with this difference to the whole request, or to none of it. */
export function isAcceptedLeftover(
  { table, columns = [], actual, expected }: Difference,
  runs: { readonly actual: Played; readonly reference: Played },
  { leftovers = [] }: Allow = {},
): boolean {
  const isWithout = runs.reference.sent.length < runs.actual.sent.length
  const allowed = isWithout ? leftovers : []
  const isListed = (column: string): boolean => allowed.includes(`${table}.${column}`)
  if (allowed.includes(table) || (columns.length > 0 && columns.every(isListed))) return true
  // A row must not refer to a file that was never stored.
  const unused = [...runs.actual.vendorCalls, ...runs.reference.vendorCalls]
    .filter(
      (call) =>
        (isPreparation(call) && (isWithout || !isUpload(call))) ||
        isCallAllowed({ calls: allowed }, call.name),
    )
    .map(({ name }) => name)
  return [...actual, ...expected].every((row) => unused.includes(String(row['call'])))
}

/** Says where each failed run has ended, in words that are the same in every run that takes this path. */
export function listEnds({ workflowEvents }: Played): readonly string[] {
  const runs = Map.groupBy(workflowEvents, ({ workflow, id }) => `${workflow} ${id}`)
  return [...runs.values()]
    .filter((events) =>
      events.some(({ change }) => change === 'compensated' || change === 'failed'),
    )
    .map((events) => {
      const steps = events.filter(
        ({ change }) => change === 'step-started' || change === 'step-completed',
      )
      const path = new Set(
        steps.map(({ step = '', change }) => `${step.replace(/:.*/s, '')} ${change}`),
      )
      return `${events[0]?.workflow} ends after ${[...path].join()}`
    })
}

/** True for calls such as `POST /intents/pi_1/confirm` and `POST /intents/pi_1/cancel`. */
function isSameResource(one: VendorCall, other: VendorCall): boolean {
  const parent = one.resource.replace(/\/[^/]*$/, '')
  return one.name.includes(':id') && other.resource.startsWith(parent)
}

class FailedRun {
  readonly #played: Played
  readonly #events: readonly Event[]
  readonly #end: Event
  readonly #allow: Allow
  readonly #writes: readonly Write[]
  readonly #failedAtUs: number

  constructor(played: Played, events: readonly Event[], end: Event, allow: Allow) {
    this.#played = played
    this.#events = events
    this.#end = end
    this.#allow = allow
    this.#failedAtUs = (events.find(({ change }) => change === 'compensating') ?? end).atUs
    this.#writes = played.commits
      .flatMap(({ place, changes }) => changes.map((change) => ({ ...change, place })))
      .filter(({ table }) => !namesLog(table) && allow.data?.includes(table) !== true)
      .map((write) => {
        const { key = [] } = played.rows.get(write.table) ?? {}
        const row = key.length === 0 ? '' : identifyRow({ key }, write.after ?? write.before ?? {})
        return { ...write, row: `${write.table} ${row}` }
      })
  }

  findLeftover(): Problem | undefined {
    const { plan, commits, vendorCalls } = this.#played
    const hasUndone = [...commits, ...vendorCalls].some(
      ({ place }) => this.#owns(place) && !this.#isForward(place),
    )
    // A workflow without a cleanup or a pivot just stops, and an operator can continue it.
    const isSaga =
      hasUndone || plan.ending === undefined || this.#events.some(({ isPivot }) => isPivot)
    return (
      this.#findQuantity(isSaga) ?? (isSaga ? (this.#findEffect() ?? this.#findRow()) : undefined)
    )
  }

  #findQuantity(countsGains: boolean): Problem | undefined {
    const all = this.#writes.flatMap((write) =>
      listQuantities(write).map(({ column, from, to }) => ({ write, column, by: to - from })),
    )
    const own = all.filter(
      ({ write: { place }, column, by }) =>
        this.#owns(place) || (this.#isStarter(place) && (by < 0 || namesReservation(column))),
    )
    for (const [first, ...others] of Map.groupBy(
      own,
      ({ write, column }) => `${write.row} ${column}`,
    ).values()) {
      if (first === undefined) continue
      const { write, column } = first
      const net = others.reduce((sum, { by }) => sum + by, first.by)
      const isAllowed = this.#allow.data?.includes(`${write.table}.${column}`) === true
      if (Math.abs(net) < 1e-9 || isAllowed || (net > 0 && (!countsGains || namesCounter(column))))
        continue
      // Another handler may take or return it, and totals such as `charged` and `refunded` grow together.
      const isOffset = all.some(
        (each) =>
          each.write.row === write.row &&
          (each.column === column
            ? each.by === -net &&
              !own.includes(each) &&
              each.write.place.step === undefined &&
              (net > 0 || each.write.place.atUs > write.place.atUs)
            : net > 0 && each.by === net && each.write.place.atUs >= this.#failedAtUs),
      )
      const shown = { ...write, after: (others.at(-1) ?? first).write.after }
      const name = `${write.table}.${column}`
      if (!isOffset) return this.#report(`${name} is still off by ${net}`, shown, name)
    }
    return undefined
  }

  /** Finds a row that a step has claimed, and that nothing has touched since. */
  #findRow(): Problem | undefined {
    const left = this.#writes.find((write, index) => {
      const { table, row, before, after, place } = write
      if (after === undefined || !this.#owns(place) || !this.#isForward(place)) return false
      const later = this.#writes.slice(index + 1)
      // A second write can be the undoing of the first, and the row of the request itself only records the progress.
      const isOwnRecord = this.#writes
        .slice(0, index)
        .some((each) => each.row === row && (this.#isStarter(each.place) || this.#owns(each.place)))
      if (
        isOwnRecord ||
        /declin|den(?:y|ied)|fail|reject|refu[sn]|expir|cancel/i.test(String(Object.values(after)))
      )
        return false
      if (before === undefined)
        return (
          namesHold(table) && !later.some((each) => each.table === table && each.place !== place)
        )
      const isClaimed = Object.keys(after).some(
        (column) =>
          before[column] !== after[column] &&
          (namesState(column) ||
            String(after[column]) === this.#end.id ||
            this.#isOwnKey(before[column], after[column]) ||
            namesReservation(column)),
      )
      return isClaimed && !later.some((each) => each.row === row)
    })
    return left && this.#report(`nothing has undone its write to ${left.table}`, left)
  }

  /** True if an empty column now refers to the request's own row, or to something that this row names. */
  #isOwnKey(before: unknown, after: unknown): boolean {
    const own = this.#writes.filter(({ place }) => this.#isStarter(place))
    return before === null && own.some((each) => Object.values(each.after ?? {}).includes(after))
  }

  #findEffect(): Problem | undefined {
    const { vendorCalls, disturbed, plan } = this.#played
    const effects = listEffects(vendorCalls)
    const left = effects.find((call, index) => {
      const { place, vendor, name } = call
      if (!this.#owns(place) || !this.#isForward(place) || isCallAllowed(this.#allow, name))
        return false
      if (call.kind !== 'command' || isPreparation(call) || isMessage(call) || isReversal(call))
        return false
      // A vendor can decline with a successful status, so the last step counts only if the sweep has ended the run.
      const isLast = !this.#events.some(
        ({ change, atUs }) =>
          change === 'step-started' && atUs > place.atUs && atUs < this.#failedAtUs,
      )
      const isDeclined = /declin|den(?:y|ied)|"fail(?:ed)?"|reject/i.test(formatValue(call.output))
      if (isDeclined || (isLast && disturbed?.name !== place.name && plan.ending === undefined))
        return false
      return !effects.slice(index + 1).some((each) => {
        if (each.vendor !== vendor || isMessage(each)) return false
        const { step } = each.place
        // The compensation of another step undoes this one too only if it names the same thing.
        if (step?.isCompensation)
          return (
            this.#owns(each.place) && (step.step === place.step?.step || isSameResource(call, each))
          )
        return isReversal(each) || each.place.atUs >= this.#failedAtUs
      })
    })
    if (left === undefined) return undefined
    return {
      detail:
        `the workflow ${this.#end.workflow} has ended without completing, ` +
        `but nothing has undone ${left.place.name}`,
      evidence: [
        `+ ${formatValue(toRow(left))}`,
        'The step needs `pivot: true`, or a `compensate` that undoes the call even without its `output`.',
        formatAllowLine({ leftovers: [left.name] }),
      ],
      sites: [{ played: this.#played, place: left.place }],
    }
  }

  #report(what: string, write: Write, name = write.table): Problem {
    const { workflow } = this.#end
    return {
      detail: `the workflow ${workflow} has ended without completing, but ${what}`,
      evidence: [
        'Before (-) and after (+) the workflow:',
        ...formatChanges([write]),
        ...(this.#isRepeated(write)
          ? ['The step has committed this write twice. `w.transaction` commits it once.']
          : []),
        formatAllowLine({ leftovers: [name] }),
      ],
      sites: [{ played: this.#played, place: write.place }],
    }
  }

  #isRepeated({ row }: Write): boolean {
    const { disturbed, plan } = this.#played
    if (disturbed?.step === undefined || plan.at?.fault === 'hold') return false
    const { step } = disturbed.step
    const own = this.#writes.filter(
      (each) => each.row === row && each.place.name === disturbed.name,
    )
    return own.filter(({ place }) => place.step?.step === step).length > 1
  }

  #owns({ step }: Place): boolean {
    const { workflow, id, cycle = 0 } = this.#end
    return step?.workflow === workflow && step.id === id && step.cycle === cycle
  }

  #isForward({ step, atUs }: Place): boolean {
    return step?.isCompensation === false && step.step !== ON_COMPENSATED && atUs < this.#failedAtUs
  }

  /** True for the commit of a request with which the run has started. */
  #isStarter(place: Place): boolean {
    const startedAtUs = this.#events[0]?.atUs ?? 0
    const starter = this.#played.commits.findLast(
      ({ atUs, storesWork }) => storesWork && atUs <= startedAtUs,
    )
    return place.phase === 'request' && place === starter?.place
  }
}
