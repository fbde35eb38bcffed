/**
 * Fills the free slots of a worker. It decides which lines claim together, and sends their claims (`claim.ts`).
 *
 * The claim of a line also carries the completions of its items, so a backlog costs one round trip for each batch.
 *
 * Invariants:
 *   slots-are-never-exceeded: A claim reserves the slots that it may fill. Nothing is claimed in advance.
 *   waiting-claims-leave-slots: A claim that can wait for the lock of a shared limit reserves at most half of the free
 *     slots, so that a worker which is stuck with that lock stops no other line.
 *   fewest-items-first: The lines that run the fewest items come first in a claim, and then those that have waited
 *     longest.
 *   completions-keep-their-slots: A claim refills no slot whose completion it has to leave for a later claim. Large
 *     results would otherwise pile up in memory.
 *   completions-are-independent: Each completion has its own fence. One that a claim has not applied, for whatever
 *     reason, takes its slot back and is repeated alone.
 *   late-leases-hold-their-names: A name is not claimed while it has a late lease that the worker may not take over
 *     yet. Otherwise a backlog of items that kill their process could kill each new worker before it has counted a
 *     crash. If another name kills it meanwhile, that name gets late leases too.
 */
import { drainMicrotasks } from '../base/world/promises.ts'
import { runInContext } from '../telemetry/context.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { type Claim, claim, type ClaimRequest, type UnreadItem } from './claim.ts'
import type { ClaimFacts } from './claimed-columns.ts'
import { isolationMs } from './crashes.ts'
import { toOwner } from './history.ts'
import type { ClaimedItem, Outcome, SlotHolder, WorkKind } from './kind.ts'
import { LargeItems } from './large-items.ts'
import { leaseMsOf } from './lease-duration.ts'
import { Line, PendingCompletion, type Polled, RECHECK_MS } from './line.ts'
import type { LostClaims } from './lost-claims.ts'

/** Bounds the claims in flight. Each needs a connection. */
const CLAIMS_MAX = 3

/** Bounds the items of one claim. The process runs them while the database works on the next claim. */
const CLAIM_SLOTS_MAX = 250

/** Each line costs a claim several statements, so a backlog gets this part of the worker's slots at once. */
const PORTION = 1 / 8

/**
 * While a backlog keeps most slots busy, claims are `ms` apart, so that each fills several. So are claims on a guess.
 * A claim costs as much as many items, but with fewer than `usedMin` running items, an idle slot would cost more.
 */
const GATHER = { ms: 20, usedMin: 12 }

/** A claim takes no more completions once it has this many characters of them. */
const COMPLETION_CHARS_MAX = 1_000_000

/** The interval of the loop while no line is due. */
const IDLE_MS = 60_000

const COMPLETED: Outcome = { status: 'completed', isFailure: false }

/** What the claimer needs from its worker. */
export interface ClaimerOwner<Item> {
  /** Begins the `owner` of each claim. */
  readonly id: () => string
  /** Returns what the last poll has found, or `undefined` while nothing may be claimed. */
  readonly polled: () => Polled | undefined
  readonly lostClaims: LostClaims
  /** Keeps the worker from stopping before a task has ended, and reports its failure. */
  readonly spawn: (task: Promise<unknown>) => void
  /** Runs the items of a claim, which have their slots. */
  readonly run: (claimed: Claimed<Item>) => Promise<void>
}

/** The items of one claim, in the order in which to start them. */
export interface Claimed<Item> {
  /** A monotonic time just before the claim was sent. */
  readonly sentMs: number
  /** The items that have come with the response. A line whose items are all large has an empty array. */
  readonly items: ReadonlyMap<Line, readonly Item[]>
  /**
   * The large items, as they are read. If one of a line with batches is large, all its items come here together.
   * It never throws, and must be iterated to its end.
   */
  readonly later: AsyncIterable<readonly [Line, readonly Item[]]> | undefined
}

/** One line's part of a claim. */
interface Part {
  readonly line: Line
  readonly slots: number
}

const NOTHING_POLLED: Polled = { timersFromMs: 0, overdue: null, heldAccounts: [], lateNames: [] }

/** The lines and the slots of one worker. */
export class Claimer<Item extends ClaimedItem> {
  readonly #context: Runtime
  readonly #kind: WorkKind<Item>
  readonly #owner: ClaimerOwner<Item>
  readonly #loop: BackgroundLoop
  readonly #lines: Line[]
  readonly #largeItems: LargeItems<Item>
  /** The slots that neither an item nor a claim in flight has. */
  #freeSlots: number
  #usedSlots = 0
  #claims = 0
  #claimsInFlight = 0
  /** The monotonic time at which the last claim was sent. */
  #sentMs = -Infinity
  /** The running suspect or the claim that may take one, and the time until which no other may start. */
  #suspect: { readonly holder: object; readonly untilMs: number } | undefined

  /** @throws HF_CONFIG_INVALID if the shards cannot divide a limit. */
  constructor(context: Runtime, kind: WorkKind<Item>, owner: ClaimerOwner<Item>) {
    this.#context = context
    this.#kind = kind
    this.#owner = owner
    this.#largeItems = new LargeItems(context, kind)
    this.#freeSlots = kind.slots ?? Infinity
    this.#lines = kind.queues.flatMap((queue) =>
      (queue.lines ?? [queue.name]).map((name) => new Line(context, queue, name)),
    )
    this.#loop = new BackgroundLoop(context, {
      name: `${kind.table} claimer`,
      step: () => this.#step(),
    })
  }

  get lines(): readonly Line[] {
    return this.#lines
  }

  /** True if no claim is in flight or due. */
  get isIdle(): boolean {
    return this.#claimsInFlight === 0 && this.#selectParts().length === 0
  }

  start(): void {
    this.#loop.start()
  }

  /** Call it after the last attempt has ended. It sends the ends of keys that are left. */
  async stop(): Promise<void> {
    await this.#loop.stop()
    const left = this.#lines.filter(({ hasWrites, group }) => hasWrites && !group.isInFlight)
    await Promise.all(left.map((line) => this.#claim([{ line, slots: 0 }])))
  }

  /** Sends the claims that have become due. */
  wake(): void {
    this.#loop.wake()
  }

  /** Returns a line of a declared queue. A sweep can find one that only another release declares. */
  findLine(queueName: string, name: string): Line | undefined {
    const known = this.#lines.find((line) => line.name === name)
    const queue = this.#kind.queues.find((each) => each.name === queueName)
    if (known !== undefined || queue === undefined) return known
    const main = this.#lines.find(
      (line) => line.name === queueName || (line.queue === queue && queue.isOrdered),
    )
    const line = new Line(this.#context, queue, name, main?.group)
    this.#lines.push(line)
    return line
  }

  /** True if any item of the line would start at once. */
  hasRoom(line: Line): boolean {
    return this.#freeSlots > 0 && line.hasRoom && line.freeSlots > 0
  }

  /** True if another item may be waiting for a slot that an item of this line has. */
  isSlotWanted(line: Line): boolean {
    const nowMs = this.#nowMs
    const isAwaited = this.#lines.some(
      (each) =>
        each.group === line.group && (each.hasBacklog || (each.dueMs <= nowMs && !each.isGuess)),
    )
    if (isAwaited && !this.hasRoom(line)) return true
    const isStarved = (each: Line): boolean =>
      each.hasBacklog &&
      each.usedSlots < line.usedSlots &&
      each.dueMs <= nowMs &&
      each.freeSlots > 0
    return this.#freeSlots <= 0 && this.#lines.some(isStarved)
  }

  /** Completes an item with the next claim of its line. Resolves to false if that may not have happened. */
  complete(line: Line, item: Item, json: string): Promise<boolean> {
    if (this.#loop.isStopping) return Promise.resolve(false)
    this.free(line, item, COMPLETED)
    return new Promise((resolve) => {
      const onSent = (isApplied: boolean): void => {
        if (!isApplied) this.#hold(line, item)
        resolve(isApplied)
      }
      line.completions.push(new PendingCompletion(json, onSent))
    })
  }

  /** Frees the slot of an item. Returns false if `complete` has done so already. */
  free(line: Line, item: SlotHolder, outcome: Outcome | undefined): boolean {
    if (!line.free(item, outcome)) return false
    // Otherwise the line of the item would always take the slot again.
    for (const each of this.#lines) if (each.group === line.group && each.hasBacklog) each.lookIn(0)
    this.#freeSlots += 1
    this.#usedSlots -= 1
    if (this.#suspect?.holder === item) this.#suspect = undefined
    this.#loop.wake()
    return true
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }

  #hold(line: Line, item: SlotHolder): void {
    line.hold(item)
    this.#freeSlots -= 1
    this.#usedSlots += 1
  }

  /** Returns the time until the next line is due. */
  async #step(): Promise<number> {
    // The items that end at the same moment share a claim.
    await drainMicrotasks()
    let gatherMs = 0
    while (this.#claimsInFlight < CLAIMS_MAX) {
      const parts = this.#selectParts()
      if (parts.length === 0) break
      gatherMs = this.#gatherMs(parts)
      if (gatherMs > 0) break
      this.#owner.spawn(this.#claim(parts))
    }
    const nowMs = this.#nowMs
    const waitsMs = [gatherMs, ...this.#lines.map(({ dueMs }) => dueMs - nowMs)]
    return Math.min(IDLE_MS, ...waitsMs.filter((ms) => ms > 0))
  }

  /** Returns how much longer a claim should wait for more slots to become free. */
  #gatherMs(parts: readonly Part[]): number {
    const used = this.#usedSlots
    const isWorkerBusy = isNearlyFull(used, this.#freeSlots)
    const mayWait = parts.every(({ line }) =>
      line.hasBacklog
        ? isWorkerBusy || isNearlyFull(line.usedSlots, line.freeSlots)
        : line.isGuess && !line.hasWrites && used >= GATHER.usedMin,
    )
    return mayWait ? this.#sentMs + GATHER.ms - this.#nowMs : 0
  }

  /** Returns the lines of the next claim. */
  #selectParts(): readonly Part[] {
    const nowMs = this.#nowMs
    const polled = this.#owner.polled()
    const mayClaim = this.#freeSlots > 0 && polled !== undefined
    const slotsOf = (line: Line): number =>
      mayClaim && line.dueMs <= nowMs && !polled.lateNames.includes(line.queue.name)
        ? Math.max(
            0,
            line.queue.batch ? Math.min(line.freeSlots, claimSlotsOf(line)) : line.freeSlots,
          )
        : 0
    const due = this.#lines
      .filter((line) => !line.group.isInFlight && (line.hasWrites || slotsOf(line) > 0))
      .toSorted((one, other) => one.usedSlots - other.usedSlots || one.servedBy - other.servedBy)
    // Lines that share their slots take turns.
    const waiting = due.filter((line) => due.find(({ group }) => group === line.group) === line)
    const alone = waiting.find(({ claimsAlone }) => claimsAlone)
    const portion = Math.ceil(PORTION * (this.#kind.slots ?? Infinity))
    let left = Math.min(this.#freeSlots, CLAIM_SLOTS_MAX)
    return (alone ? [alone] : waiting)
      .map((line) => {
        // The backlogs that come too late for a portion wait for a later claim.
        const slots = line.hasBacklog && left <= 0 ? 0 : slotsOf(line)
        if (line.hasBacklog) left -= line.queue.batch ? slots : Math.min(slots, portion)
        return { line, slots }
      })
      .filter(({ line, slots }) => slots > 0 || line.hasWrites)
  }

  /** A line whose suspect had to wait goes first, so that the claims of a busy line cannot keep it waiting. */
  #mayStartSuspect(parts: readonly Part[]): boolean {
    if ((this.#suspect?.untilMs ?? -Infinity) > this.#nowMs) return false
    return (
      parts.some(({ line }) => line.hasSuspects) || !this.#lines.some((each) => each.hasSuspects)
    )
  }

  /** Sends one claim, and runs its items. A guess that finds none keeps no worker awake. @throws HF_DB_* */
  async #claim(selected: readonly Part[]): Promise<'busy' | 'idle'> {
    const isGuess = selected.every(({ line }) => line.isGuess)
    const polled = this.#owner.polled() ?? NOTHING_POLLED
    const completions = takeCompletions(selected)
    // completions-keep-their-slots
    const parts = selected.map(({ line, slots }) => ({
      line,
      slots: Math.max(0, slots - line.completions.length),
    }))
    const asked = parts.flatMap(({ line, slots }) => {
      const request = line.request(slots, polled)
      return request === undefined ? [] : { line, request }
    })
    const wanted = parts.reduce((sum, { slots }) => sum + slots, 0)
    const slotsMax = selected.reduce((max, { line }) => Math.max(max, claimSlotsOf(line)), 0)
    const number = (this.#claims += 1)
    const request: ClaimRequest = {
      owner: toOwner(`${this.#owner.id()}/${number}`, this.#context),
      leaseMs: leaseMsOf(this.#context),
      slots: Math.max(0, Math.min(wanted, this.#slotsToReserve(asked), slotsMax)),
      mayStartSuspect: wanted > 0 && this.#mayStartSuspect(parts),
      lines: asked.map((each) => each.request),
      completions: completions.map(({ json }) => json),
    }
    const sentMs = (this.#sentMs = this.#nowMs)
    let result: Claim<Item> | undefined
    this.#reserve(parts, request)
    try {
      const send = (): Promise<Claim<Item>> => claim(this.#context.database, this.#kind, request)
      // Traces and the simulator see the claim as the commit of the first job that it completes.
      const operation = completions[0]?.operation
      result = await (operation === undefined ? send() : runInContext(operation, send))
    } catch (error) {
      this.#owner.lostClaims.add(request.owner, error)
      // One of the completions may be the cause. The next claim has none of them.
      for (const { line } of asked) line.onFailed(completions.length > 0 ? 0 : RECHECK_MS)
      throw error
    } finally {
      this.#release(parts, request)
      const applied = new Set(result?.completed)
      for (const [index, { resolve }] of completions.entries()) resolve(applied.has(index + 1))
    }
    const items = new Map<Line, readonly Item[]>()
    const unread = new Map<UnreadItem, Line>()
    const withheld: [Line, readonly (Item | UnreadItem)[]][] = []
    let end = 0
    for (const [index, { line }] of asked.entries()) {
      const report = result.reports[index]
      if (report === undefined) continue
      line.receive(report)
      if (report === null || report.taken === 0) continue
      line.servedBy = number
      const own: Item[] = []
      const taken = result.items.slice(end, (end += report.taken))
      for (const item of taken) {
        this.#start(line, item, sentMs)
        if ('unreadSince' in item) unread.set(item, line)
        else own.push(item)
      }
      const isWithheld = line.queue.batch !== undefined && own.length < taken.length
      if (isWithheld) withheld.push([line, taken])
      items.set(line, isWithheld ? [] : own)
    }
    if (items.size === 0) return isGuess ? 'idle' : 'busy'
    const facts = { owner: request.owner, nowMs: result.nowMs, sentMs }
    const later = unread.size === 0 ? undefined : this.#readLarge(unread, withheld, facts)
    await this.#owner.run({ sentMs, items, later })
    return 'busy'
  }

  /** Enforces waiting-claims-leave-slots. Only the claim of a single line waits for a lock. */
  #slotsToReserve(asked: readonly { readonly line: Line }[]): number {
    const [first, second] = asked
    const mayWait = second === undefined && first?.line.isShared === true
    const hasOthers = mayWait && this.#lines.some(({ group }) => group !== first.line.group)
    return hasOthers ? Math.ceil(this.#freeSlots / 2) : this.#freeSlots
  }

  /**
   * Yields the large items of a claim. Those that it cannot read lose their slots, and return to the queue. So do the
   * `withheld` items of their line, because a gap would break the order of a key.
   */
  async *#readLarge(
    unread: Map<UnreadItem, Line>,
    withheld: readonly (readonly [Line, readonly (Item | UnreadItem)[]])[],
    facts: ClaimFacts & { readonly sentMs: number },
  ): AsyncIterable<readonly [Line, readonly Item[]]> {
    try {
      while (unread.size > 0 && this.#owner.polled() !== undefined) {
        const portion = await this.#largeItems.readPortion([...unread.keys()], facts)
        if (portion.length === 0) break
        for (const [index, [holder, line]] of [...unread].slice(0, portion.length).entries()) {
          const item = portion[index]
          unread.delete(holder)
          // The object that holds the slot becomes the item.
          const read = item && Object.assign(holder, item)
          if (read === undefined) this.free(line, holder, undefined)
          else if (line.queue.batch === undefined) yield [line, [read]]
        }
      }
    } catch (error) {
      this.#loop.report(error)
    }
    const returned = new Map<Item | UnreadItem, Line>(unread)
    for (const [line, all] of withheld) {
      if (all.every((each) => 'owner' in each)) yield [line, all]
      else for (const each of all) returned.set(each, line)
    }
    this.#owner.lostClaims.addUnread(facts.owner, [...returned.keys()])
    for (const [holder, line] of returned) this.free(line, holder, undefined)
  }

  #reserve(parts: readonly Part[], request: ClaimRequest): void {
    for (const { line } of parts) line.group.isInFlight = true
    this.#claimsInFlight += 1
    this.#freeSlots -= request.slots
    if (request.mayStartSuspect) this.#suspect = { holder: request, untilMs: Infinity }
  }

  #release(parts: readonly Part[], request: ClaimRequest): void {
    for (const { line } of parts) line.group.isInFlight = false
    this.#claimsInFlight -= 1
    this.#freeSlots += request.slots
    if (this.#suspect?.holder === request) this.#suspect = undefined
    this.#loop.wake()
  }

  #start(line: Line, item: SlotHolder, sentMs: number): void {
    this.#hold(line, item)
    line.recordStart(item)
    const ms = isolationMs(item.crashes)
    if (ms > 0) this.#suspect = { holder: item, untilMs: sentMs + ms }
  }
}

/** Returns the most items that a claim for a line takes. That is a number of whole batches, and at least one. */
function claimSlotsOf({ queue }: Line): number {
  const size = queue.batch?.maxSize ?? 1
  return Math.max(1, Math.floor(CLAIM_SLOTS_MAX / size)) * size
}

/** True if less than a quarter of many slots is free. */
function isNearlyFull(used: number, free: number): boolean {
  return used >= GATHER.usedMin && 3 * free < used
}

function takeCompletions(parts: readonly Part[]): readonly PendingCompletion[] {
  let chars = 0
  return parts.flatMap(({ line: { completions } }) => {
    if (chars >= COMPLETION_CHARS_MAX) return []
    const last = completions.findIndex(({ json }) => (chars += json.length) >= COMPLETION_CHARS_MAX)
    return completions.splice(0, last < 0 ? Infinity : last + 1)
  })
}
