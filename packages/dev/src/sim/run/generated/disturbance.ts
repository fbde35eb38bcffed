/**
 * Disturbs one request with faults at chosen places, or varies the timing of concurrent requests.
 *
 * The run without faults shows which calls and commits a request leads to. Choosing among those
 * gives the last service of a long flow as many faults as the first.
 */
import { CLIENT, type Incarnation, type Process } from '../../kernel/process.ts'
import type { Interception } from '../../network/interception.ts'
import type { Choices } from '../../requests/choices.ts'
import type { Call, Commit, DirectedFault } from '../../requests/directed-fault.ts'
import type { RunControls } from '../driver.ts'

/** A partition outlasts the usual deadlines, so that the caller's code sees an unknown outcome. */
const PARTITION_MS = 6_000
const DELAY_MS = 2_500
/** In a race, a delayed call stays within the usual deadlines, and the other request overtakes it. */
const OVERTAKING = { delayMs: 1_500, afterMs: 1_000 }
/** It outlasts a reservation of a minute. */
const OUTAGE_MS = 120_000
const DOWN_MS = 200
/** It reaches back beyond the previous request, even if that had to recover from a fault. */
const JUMP_MS = 15_000
/** The longest delay of a write or a message in a race. It exceeds the latency of a few statements. */
const RACE_DELAY_US_MAX = 60_000
/** It exceeds the usual difference between the latencies of two requests. */
const ALIGNMENT_US = 250_000

/** Tells the reader of a summary how long the attacks last. */
export const ATTACK_DURATIONS: string = `outages last ${OUTAGE_MS / 1_000} s and delays up to ${DELAY_MS / 1_000} s, so a reservation or a lease that lasts longer is not attacked`

/** Lists the faults that can affect these calls and commits. */
export function listFaults(
  calls: readonly Call[],
  commits: readonly Commit[],
): readonly DirectedFault[] {
  const atCalls = calls.flatMap((call): readonly DirectedFault[] => {
    if (call.caller === CLIENT)
      return [
        { kind: 'response-loss', call },
        { kind: 'clock-jump', service: call.callee },
        { kind: 'crash', service: call.callee },
      ]
    // Holdfast repeats events safely, and a caller may rightly fall back when a query fails.
    if (call.kind !== 'command') return call.kind === 'event' ? [{ kind: 'delay', call }] : []
    return (['one-way-partition', 'crash', 'delay', 'connection-refused'] as const).map((kind) => ({
      kind,
      call,
    }))
  })
  const all = [...atCalls, ...commits.map((commit) => ({ kind: 'crash', commit }) as const)]
  return [...new Map(all.map((fault) => [describeFault(fault), fault])).values()]
}

/** Describes a fault and its place. */
export function describeFault(fault: DirectedFault): string {
  if ('service' in fault)
    return fault.kind === 'crash'
      ? `${fault.service} restarts before the request`
      : `the clock of ${fault.service} jumps back`
  if ('commit' in fault)
    return `${fault.commit.service} crashes after it commits \`${fault.commit.write}\``
  const { caller, callee, operation } = fault.call
  if (fault.isOutage) return `${callee} is down for ${OUTAGE_MS / 1_000} s before ${operation}`
  return {
    'response-loss': `a response of ${operation} to ${caller} is lost`,
    'one-way-partition': `the responses of ${operation} to ${caller} are lost for ${PARTITION_MS / 1_000} s`,
    'connection-refused': `a request from ${caller} to ${operation} cannot connect`,
    delay: `a request from ${caller} to ${operation} is slow`,
    crash: `${caller} crashes after it calls ${operation}`,
  }[fault.kind]
}

/** Returns the target in a fault's name, as for the random faults of its kind. */
function targetOf(fault: DirectedFault): string {
  if ('service' in fault) return fault.service
  if ('commit' in fault) return `${fault.commit.service} at commit`
  const { caller, callee } = fault.call
  if (fault.kind === 'crash') return caller
  return fault.kind === 'one-way-partition' ? `${callee}>${caller}` : `${caller}>${callee}`
}

/** The disturbance of one request, or one group of requests. */
export class Disturbance {
  readonly injected: DirectedFault[] = []
  readonly #run: RunControls
  readonly #stepId: number
  readonly #jumpMs: number
  readonly #pending: DirectedFault[]
  readonly #timing: Choices | undefined
  readonly #alignedWriters = new Set<unknown>()
  #aligned = 0
  #partition: { readonly operation: string; readonly untilUs: number } | undefined
  #outage: { readonly callee: string; readonly untilUs: number } | undefined

  /** With `timing`, writes and messages are delayed at random, which widens the windows of races. */
  constructor(
    run: RunControls,
    stepId: number,
    faults: readonly DirectedFault[],
    timing: Choices | undefined,
  ) {
    this.#run = run
    this.#stepId = stepId
    this.#pending = [...faults]
    this.#timing = timing
    this.#take((fault) => 'service' in fault)
    // A run starts at midnight, and another date would rightly change the data.
    this.#jumpMs = Math.min(JUMP_MS, Math.floor(run.scheduler.nowUs / 1_000))
    for (const process of this.#listAffected('clock-jump')) process.jump(-this.#jumpMs)
    for (const process of this.#listAffected('crash')) restart(process)
  }

  /** The time until the outage ends, or `undefined` if none has begun. */
  get outageLeftMs(): number | undefined {
    return this.#outage && (this.#outage.untilUs - this.#run.scheduler.nowUs) / 1_000
  }

  /** The time by which the later requests of a race follow the first. */
  get headStartMs(): number {
    return this.#pending.some(({ kind }) => kind === 'delay') ? OVERTAKING.afterMs : 0
  }

  /** Corrects the clocks again. */
  end(): void {
    for (const process of this.#listAffected('clock-jump')) process.jump(this.#jumpMs)
  }

  /** In a race of like requests, each one's first write waits until the others have made their checks. */
  chooseWriteDelayUs(writer: unknown): number {
    const isFirst = this.#alignedWriters.size < this.#aligned && !this.#alignedWriters.has(writer)
    if (isFirst) this.#alignedWriters.add(writer)
    return (isFirst ? ALIGNMENT_US : 0) + this.chooseDelayUs()
  }

  /** Makes that many requests wait before their first write. */
  align(requests: number): void {
    this.#aligned = requests
  }

  chooseDelayUs(): number {
    return (this.#timing?.float() ?? 0) ** 2 * RACE_DELAY_US_MAX
  }

  onCommit({ service, write }: Commit, process: Incarnation): void {
    if (
      this.#take(
        (fault) =>
          'commit' in fault && fault.commit.service === service && fault.commit.write === write,
      )
    )
      this.#crash(process)
  }

  /** Returns what happens to a call. */
  intercept(
    { caller, callee, operation, kind: callKind }: Call,
    sender: Incarnation,
  ): Partial<Interception> {
    const { scheduler } = this.#run
    const fault = this.#take(
      (each) => 'call' in each && each.call.caller === caller && each.call.operation === operation,
    )
    if (fault !== undefined && 'isOutage' in fault)
      this.#outage = { callee, untilUs: scheduler.nowUs + OUTAGE_MS * 1_000 }
    const isDown = this.#outage?.callee === callee && scheduler.nowUs < this.#outage.untilUs
    const kind = isDown ? 'connection-refused' : fault?.kind
    if (kind === 'one-way-partition')
      this.#partition = { operation, untilUs: scheduler.nowUs + PARTITION_MS * 1_000 }
    const isCut =
      this.#partition?.operation === operation && scheduler.nowUs < this.#partition.untilUs
    if (kind === 'response-loss' || isCut) return { onResponse: () => 'lose' }
    if (kind === 'connection-refused') return { onSend: (controls) => controls.refuseConnection() }
    if (kind === 'crash') {
      const onResponse = (): 'lose' => {
        this.#crash(sender)
        return 'lose'
      }
      return { onResponse }
    }
    const isRacing = caller !== CLIENT && callKind !== 'query'
    const delayMs = this.#timing === undefined ? DELAY_MS : OVERTAKING.delayMs
    const afterUs = kind === 'delay' ? delayMs * 1_000 : isRacing ? this.chooseDelayUs() : 0
    if (afterUs === 0) return {}
    return {
      onSend: ({ hold }) =>
        void scheduler.at({ afterUs, label: `deliver ${operation}`, run: hold() }),
    }
  }

  /** Injects the first pending fault that matches, unless shrinking has removed it. */
  #take(matches: (fault: DirectedFault) => boolean): DirectedFault | undefined {
    const index = this.#pending.findIndex(matches)
    const [fault] = index < 0 ? [] : this.#pending.splice(index, 1)
    if (fault === undefined) return undefined
    if (!this.#run.faults.injectDirected(`${fault.kind}:${targetOf(fault)}#${this.#stepId}`, true))
      return undefined
    this.injected.push(fault)
    return fault
  }

  #listAffected(kind: 'clock-jump' | 'crash'): readonly Process[] {
    return this.#run.cluster.services.filter(({ service }) =>
      this.injected.some(
        (fault) => fault.kind === kind && 'service' in fault && fault.service === service,
      ),
    )
  }

  #crash(incarnation: Incarnation): void {
    const run = (): void => {
      if (!incarnation.isDead) restart(incarnation.process)
    }
    this.#run.scheduler.at({ afterUs: 0, label: `crash ${incarnation.name}`, run })
  }
}

function restart(process: Process): void {
  process.crash('killed')
  process.start(DOWN_MS)
}
