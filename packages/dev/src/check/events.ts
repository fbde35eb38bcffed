/**
 * Checks event delivery: no event is lost, events with the same key stay in order, and each takes
 * effect once.
 *
 * The history lists emissions, deliveries and effects in commit order. Each rule concerns the
 * entries of one event or one key, so a single pass is enough.
 *
 * Invariants, for every edge:
 *   V1. lost: every emitted event takes effect or is dead-lettered.
 *   V2. order: events with the same key are first delivered, and take effect, in the order they
 *       were emitted. Events with the key '' and redriven dead letters are exempt.
 *   V3. twice: an event is emitted once and takes effect at most once.
 *   V4. invented: an event is delivered or takes effect only after it was emitted.
 *
 * Duplicate deliveries are allowed, because brokers deliver at least once and the inbox
 * deduplicates.
 *
 * Source: the rules of Maelstrom's kafka workload, with keys instead of partitions.
 */
import { FindingCollector, type Findings, validateLength } from './finding.ts'

/** One step in the life of an event on an edge. */
export interface EventEntry {
  /**
   * `emitted`, `effect` and `dead` are commits, listed in commit order. `delivered` is recorded for
   * each attempt that arrives.
   */
  readonly what: 'emitted' | 'delivered' | 'effect' | 'dead'
  /** The edge name, such as `orders>inventory`. */
  readonly edge: string
  /** The event ID, which is the same for every attempt. */
  readonly id: string
  /** The ordering key, or '' for none. It is read only from the `emitted` entry. */
  readonly key?: string
}

/** The rules that `checkEvents` verifies. */
export type EventRule = 'lost' | 'order' | 'twice' | 'invented'

interface EventState {
  readonly emittedAt: number
  readonly key: string
  /** The event's position among the events with the same key, starting at 0. */
  readonly position: number
  deliveredAt: number | undefined
  effectAt: number | undefined
  isDead: boolean
}

/** The event with the highest position that has been seen so far for a key. */
interface LatestEvent {
  readonly id: string
  readonly position: number
  readonly entry: number
}

/**
 * Checks the history of event edges in a single pass.
 *
 * @param options Pass `isSettled: false` if events may still be in flight, so that none is reported
 *   as lost.
 */
export function checkEvents(
  history: readonly EventEntry[],
  {
    isSettled = true,
  }: {
    /** @defaultValue true */
    readonly isSettled?: boolean
  } = {},
): Findings<EventRule> {
  validateLength(history)
  const collector = new FindingCollector<EventRule>()
  for (const [edge, entries] of entriesByEdge(history))
    new EdgeChecker(edge, collector).check(entries, isSettled)
  return collector.result()
}

type IndexedEntry = EventEntry & { readonly index: number }

function entriesByEdge(
  history: readonly EventEntry[],
): ReadonlyMap<string, readonly IndexedEntry[]> {
  return Map.groupBy(
    history.map((entry, index) => ({ ...entry, index })),
    ({ edge }) => edge,
  )
}

/** Checks the entries of one edge in order. */
class EdgeChecker {
  readonly #edge: string
  readonly #collector: FindingCollector<EventRule>
  readonly #states = new Map<string, EventState>()
  readonly #emittedCounts = new Map<string, number>()
  readonly #latestByKey = {
    delivered: new Map<string, LatestEvent>(),
    effect: new Map<string, LatestEvent>(),
  }

  constructor(edge: string, collector: FindingCollector<EventRule>) {
    this.#edge = edge
    this.#collector = collector
  }

  check(entries: readonly IndexedEntry[], isSettled: boolean): void {
    for (const entry of entries) this.#checkEntry(entry)
    if (!isSettled) return
    for (const [id, { emittedAt, effectAt, isDead }] of this.#states)
      if (effectAt === undefined && !isDead)
        this.#report('lost', `${id} was emitted and never took effect`, [emittedAt])
  }

  #checkEntry(entry: IndexedEntry): void {
    if (entry.what === 'emitted') return this.#onEmitted(entry)
    const state = this.#states.get(entry.id)
    if (state === undefined)
      return this.#report(
        'invented',
        `${entry.id} ${ENTRY_VERBS[entry.what]} before it was emitted`,
        [entry.index],
      )
    if (entry.what === 'dead') state.isDead = true
    else if (entry.what === 'effect') this.#onEffect(entry, state)
    else if (state.deliveredAt === undefined) this.#onDelivered(entry, state)
  }

  #onEmitted({ id, key = '', index }: IndexedEntry): void {
    const existing = this.#states.get(id)
    if (existing !== undefined)
      return this.#report('twice', `${id} was emitted again`, [existing.emittedAt, index])
    const position = this.#emittedCounts.get(key) ?? 0
    this.#emittedCounts.set(key, position + 1)
    this.#states.set(id, {
      emittedAt: index,
      key,
      position,
      deliveredAt: undefined,
      effectAt: undefined,
      isDead: false,
    })
  }

  #onEffect(entry: IndexedEntry, state: EventState): void {
    const { id, index } = entry
    if (state.effectAt !== undefined)
      return this.#report('twice', `${id} took effect again`, [state.effectAt, index])
    state.effectAt = index
    this.#checkOrder(entry, state, 'effect')
  }

  #onDelivered(entry: IndexedEntry, state: EventState): void {
    state.deliveredAt = entry.index
    this.#checkOrder(entry, state, 'delivered')
  }

  /**
   * Compares the event with the highest position seen so far for its key. An event that was
   * overtaken is therefore reported when it arrives, not when the later event does.
   */
  #checkOrder({ id, index }: IndexedEntry, state: EventState, what: 'delivered' | 'effect'): void {
    // Later events may overtake a dead letter, which arrives out of order if it is redriven.
    if (state.key === '' || state.isDead) return
    const latest = this.#latestByKey[what].get(state.key)
    if (latest !== undefined && state.position < latest.position)
      this.#report(
        'order',
        `key ${state.key}: ${latest.id} ${ENTRY_VERBS[what]} before ${id}, which was emitted first`,
        [state.emittedAt, latest.entry, index],
      )
    else this.#latestByKey[what].set(state.key, { id, position: state.position, entry: index })
  }

  #report(rule: EventRule, message: string, entries: readonly number[]): void {
    this.#collector.report(rule, `${this.#edge}: ${message}`, entries)
  }
}

const ENTRY_VERBS = {
  delivered: 'was delivered',
  effect: 'took effect',
  dead: 'was dead-lettered',
} as const
