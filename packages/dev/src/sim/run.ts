/**
 * One seed, from the first event to the last: boot, storm, calm.
 *
 * In the storm the load runs and faults fire; what must always hold is checked after commits. Then the
 * world heals: no more faults, links mended, everybody started. If the system is alive it comes to rest
 * within simulated minutes, and what must hold in the end is checked.
 *
 * Invariants:
 *   U1. The run is a function of the seed, the system and the options: equal runs have equal hashes.
 *   U2. It ends: boot, storm and calm each have a bound in simulated time.
 *   U3. It stops at its first violation, so that a trace ends where things went wrong.
 */
import { durationMs, type System, type Fact, type Network } from 'holdfast/internal'
import { SimulatedBroker } from './network/broker.ts'
import type { Broken } from './invariants/invariants.ts'
import { chance } from './prng.ts'
import { faultPlaces } from './faults/places.ts'
import { DatabaseActor } from './database/server-clock.ts'
import { type Standby, standbysOf } from './database/standby.ts'
import { Faults } from './faults/fault.ts'
import { keptForGood } from './monitors/connection-leaks.ts'
import { Ledger } from './monitors/monitors.ts'
import type { Breach } from './monitors/observed-message.ts'
import { Stopping } from './monitors/shutdown-leaks.ts'
import { Errands, loadIn, whyItEnded } from './workload.ts'
import { Sentences } from './invariants/invariant-scheduler.ts'
import { unleash } from './faults/nemesis.ts'
import { SimulatedNetwork } from './network/network.ts'
import type { SeedResult, SimulateOptions, Violation, ViolationKind } from './options.ts'
import { buildPlant, type Plant, type Prepared } from './cluster.ts'
import { CLIENT, type Incarnation } from './process/process.ts'
import { allowedIn, misunderstanding, Rollout } from './process/rolling-deploy.ts'
import { BOOT_MS_MAX, DEFAULT, leftAloneMs, STOP_MS_MAX, stormsOnMs } from './time/phases.ts'
import { Schedule } from './time/scheduler.ts'
import { type Unfinished, removedSubscriptions, unfinished } from './invariants/liveness.ts'
import { Trace } from './trace.ts'
import { Turnstile } from './shrink/operation-limiter.ts'
import { HandlerFailures } from './verdict/handler-failures.ts'
import { WorkloadRecorder } from './verdict/workload-recorder.ts'

/** Events after the last fault: whoever asks again and again without a pause is busy for ever. */
const CALM_EVENTS_MAX = 200_000

/** How often a healed world is looked at, in ms; sooner if a transaction was in the way, and then less and less soon. */
const LOOK_MS = { usual: 200, again: 7 }
/** A younger request is not stuck, in ms: who polls always has one under way, some for half a minute. */
const STUCK_MS_MIN = 30_000

/** One world. */
export class Run {
  readonly #seed: number
  readonly #system: System
  readonly #options: SimulateOptions
  readonly #trace: Trace
  readonly #schedule: Schedule
  readonly #faults: Faults
  readonly #network: SimulatedNetwork
  readonly #ledger: Ledger
  readonly #broker: SimulatedBroker | undefined
  readonly #rollout: Rollout
  readonly #plant: Plant
  readonly #sentences: Sentences
  readonly #standbys: readonly Standby[]
  readonly #violations: Violation[] = []
  readonly #turnstile: Turnstile
  readonly #failures: HandlerFailures
  readonly #recorder: WorkloadRecorder
  readonly #errands = new Errands()
  readonly #endUs: number
  /** When it began to storm. */
  #beganUs = 0
  #clients = 0
  #isLoadDone = false
  #isQuiet = false

  constructor(
    seed: number,
    system: System,
    prepared: readonly Prepared[],
    options: SimulateOptions,
  ) {
    this.#seed = seed
    this.#system = system
    this.#options = options
    this.#turnstile = new Turnstile(options.operationsMax ?? Infinity)
    this.#endUs = (options.untilMs ?? Infinity) * 1_000
    this.#trace = new Trace({ keeps: options.keepTrace === true })
    const schedule = new Schedule(seed, this.#trace)
    const faults = new Faults({
      seed,
      allowed: allowedIn(options),
      only: options.onlyFaults,
      plan: options.plan,
      note: (name) => schedule.note('*', 'fault', name),
    })
    const { older, broker: honesty } = options
    this.#ledger = new Ledger({
      system,
      older,
      nowMs: () => schedule.nowUs / 1_000,
      breached: (breach) => this.#breached(breach),
    })
    const network = new SimulatedNetwork({ seed, schedule, faults, ledger: this.#ledger })
    this.#rollout = new Rollout(seed, schedule, older)
    this.#schedule = schedule
    this.#faults = faults
    this.#network = network
    this.#broker =
      honesty && new SimulatedBroker({ seed, schedule, faults, ledger: this.#ledger, honesty })
    const violate = (check: string, detail: string): void => this.#violate('handler', check, detail)
    this.#failures = new HandlerFailures({ system, options, faults, violate })
    this.#recorder = new WorkloadRecorder(system, this.#failures, () => this.#plant.services)
    const observer = new DatabaseActor('observer', seed, schedule)
    this.#plant = buildPlant({
      ...options,
      seed,
      system,
      prepared,
      observe: (fact) => this.#heard(fact),
      rollout: this.#rollout,
      broker: this.#broker,
      schedule,
      faults,
      network,
      committed: () => this.#sentences.stir(),
      surroundings: {
        seed,
        schedule,
        networkOf: (incarnation) => this.#networkOf(incarnation),
        died: (incarnation) => {
          network.died(incarnation)
          this.#broker?.died(incarnation)
          for (const server of this.#plant.servers.values()) server.died(incarnation)
        },
        // Without the number of the start: with fewer faults it is another, and the failure the same.
        violated: (kind, who, detail) =>
          this.#violate(kind, `${who.replace(/#\d+$/, '')} ${SENTENCES[kind]}`, detail),
      },
    })
    const { servers } = this.#plant
    this.#sentences = new Sentences(options, { servers, observer, schedule })
    const promoted = (name: string): void => this.#promoted(name)
    this.#standbys = standbysOf(options.standby ?? {}, { servers, schedule, promoted })
  }

  /** Lets the world run to its end. Once. */
  async finish(): Promise<SeedResult> {
    if (await this.#boot()) {
      await this.#storm()
      if (!this.#isCut) await this.#calm()
      if (!this.#isCut) await this.#stop()
    }
    this.#bury()
    return {
      violations: this.#violations,
      simulatedMs: this.#schedule.nowUs / 1_000,
      events: this.#schedule.events,
      hash: this.#trace.hash,
      faultsFired: this.#faults.fired,
      faultsWithheld: [...this.#faults.withheld],
      ...faultPlaces(this.#system, this.#plant, this.#network, this.#broker !== undefined),
      reached: this.#sentences.hopes.reached,
      whyNot: this.#sentences.hopes.whyNot,
      trace: this.#trace.lines,
      steps: this.#trace.steps,
      occasions: this.#faults.occasions,
      operations: this.#turnstile.count,
      outcomes: this.#recorder.outcomes,
      clients: this.#clients,
    }
  }

  #networkOf(incarnation: Incarnation): Network {
    const network = this.#network.of(incarnation)
    const isWorkload = incarnation.process.name === CLIENT
    return isWorkload ? this.#recorder.watch(network) : this.#failures.watch(incarnation, network)
  }

  #promoted(database: string): void {
    this.#ledger.forget(database)
    this.#sentences.stir()
  }

  /** True once every client has ended, or left; also those that the load did not await. */
  get #isLoadOver(): boolean {
    return this.#turnstile.isClosed || (this.#isLoadDone && this.#errands.areOver)
  }

  #heard(fact: Fact): void {
    this.#options.observe?.(fact)
    this.#ledger.heard(fact)
    const detail = this.#options.older && misunderstanding(fact)
    if (detail !== undefined) {
      this.#violate('always', 'the two versions understand each other', detail)
    } else if (this.#violations.length === 0) this.#failures.observe(fact)
  }

  async #boot(): Promise<boolean> {
    for (const process of [...this.#plant.services, ...this.#plant.foreign]) process.start()
    await this.#until(BOOT_MS_MAX, () => this.#plant.down().length === 0)
    const down = this.#plant.down()
    if (down.length > 0 && !this.#isCut) {
      this.#violate('start', 'every service starts in a world without faults', down.join('; '))
    }
    return this.#violations.length === 0
  }

  async #storm(): Promise<void> {
    const { services, foreign } = this.#plant
    this.#beganUs = this.#schedule.nowUs
    this.#faults.begin()
    this.#rollout.begin(services)
    const client = this.#plant.client(async (incarnation) => {
      const { world } = incarnation
      const { resolve } = this.#plant
      const observe = this.#plant.observeAs('client')
      try {
        const end = this.#options.load(
          loadIn({
            world,
            typedNetwork: this.#network.of(incarnation),
            record: (operation, outcome) => this.#recorder.record(operation, outcome),
            resolve,
            observe,
            only: this.#options.onlyClients,
            turnstile: this.#turnstile,
            errands: this.#errands,
            asked: (clients) => {
              this.#clients = Math.max(this.#clients, clients)
            },
          }),
        )
        this.#sentences.begin()
        await end
      } catch (error) {
        this.#violate('load', 'the load ends without an error of its own', whyItEnded(error))
      }
      this.#isLoadDone = true
    })
    const databases = [...this.#plant.servers.values()].map(({ wallClock }) => wallClock)
    unleash({
      seed: this.#seed,
      schedule: this.#schedule,
      faults: this.#faults,
      network: this.#network,
      mortals: [...services, ...foreign],
      everybody: [...services, ...foreign, client],
      clocks: [...services, ...foreign, client, ...databases],
      standbys: this.#standbys,
      replicas: this.#plant.replicas,
    })
    const { duration = DEFAULT.duration, plan } = this.#options
    await this.#until(durationMs(duration), () => this.#isLoadOver)
    await this.#until(stormsOnMs(this.#seed, plan !== undefined), () => false)
  }

  async #calm(): Promise<void> {
    this.#faults.heal()
    this.#network.links.mend()
    this.#schedule.note('*', 'heal', `${this.#faults.fired.length} faults fired`)
    this.#rollout.finish(this.#plant.services)
    for (const process of [...this.#plant.services, ...this.#plant.foreign]) process.start()
    const eventsMax = this.#schedule.events + CALM_EVENTS_MAX
    const isOver = (): boolean => this.#isQuiet || this.#schedule.events > eventsMax
    // What waits in declared services is known, and waited for.
    if (this.#options.services !== undefined) await this.#until(leftAloneMs(this.#seed), isOver)
    this.#lookAround()
    await this.#until(durationMs(this.#options.calm ?? DEFAULT.calm), isOver)
    // Whoever polls has a transaction open every now and then, and has to end it.
    await this.#until(LOOK_MS.usual, () => this.#unfinished() !== undefined)
    if (this.#violations.length > 0 || this.#isCut) return
    this.#reportStuck()
    if (this.#violations.length > 0) return
    const broken = await this.#sentences.judge()
    if (broken !== undefined) this.#disproved(broken.tense, broken)
  }

  /** Stops every service, as a deploy does, and looks at what it did not give back. */
  async #stop(): Promise<void> {
    if (this.#violations.length > 0) return
    const { servers, services } = this.#plant
    const wait = async (ms: number): Promise<void> => this.#until(ms, () => false)
    const kept = await keptForGood(services, servers, { sinceUs: this.#beganUs, wait })
    if (kept !== undefined && !this.#isCut) return this.#breached(kept)
    const books = { schedule: this.#schedule, network: this.#network, servers }
    const stopping = new Stopping(this.#plant.running(), books)
    await this.#until(STOP_MS_MAX, () => stopping.isOver)
    const { breach } = stopping
    if (breach !== undefined && !this.#isCut && this.#violations.length === 0)
      this.#breached(breach)
  }

  /** Looks every now and then whether all is quiet. */
  #lookAround(inTheWay = 0): void {
    const { usual, again } = LOOK_MS
    const { nowUs } = this.#schedule
    // Drawn, because who polls every 100 ms would be found at it each time.
    const usualMs = usual * (0.75 + chance(this.#seed, 'look', nowUs) / 2)
    const afterMs = inTheWay === 0 ? usualMs : Math.min(again * 2 ** (inTheWay - 1), usual + again)
    const run = async (): Promise<void> => {
      const rest = this.#unfinished()
      const isFinished = rest?.pending.length === 0
      this.#isQuiet = isFinished && (await this.#sentences.haveComeTrue())
      if (!this.#isQuiet) this.#lookAround(rest === undefined ? inTheWay + 1 : 0)
    }
    this.#schedule.at({ afterUs: afterMs * 1_000, label: 'look', run })
  }

  /** What is unfinished, of requests only those that began before `beforeUs`. */
  #unfinished(beforeUs?: number): Unfinished | undefined {
    const underWay = [
      ...this.#standbys.filter((each) => each.isUnderWay).map(({ name }) => `${name} fails over`),
      ...(this.#broker?.kept ?? []),
      ...this.#network.underWay(beforeUs),
    ]
    const removed = removedSubscriptions(this.#system, this.#options.older)
    return unfinished(this.#plant, underWay, this.#isLoadOver, removed)
  }

  #reportStuck(): void {
    const longAgoUs = this.#schedule.nowUs - STUCK_MS_MIN * 1_000
    const { pending, dead } = this.#unfinished(longAgoUs) ?? {
      pending: ['an open transaction'],
      dead: [],
    }
    if (pending.length === 0 && dead.length === 0) return
    const sentence = 'everything is finished some time after the last fault'
    this.#violate('unsettled', sentence, [...dead, ...pending].join('; '))
  }

  /** True if it was to run for so long and no longer. */
  get #isCut(): boolean {
    return this.#schedule.nowUs >= this.#endUs
  }

  async #until(withinMs: number, isOver: () => boolean): Promise<void> {
    await this.#schedule.run({
      untilUs: Math.min(this.#schedule.nowUs + withinMs * 1_000, this.#endUs),
      isOver: () => this.#violations.length > 0 || isOver(),
      between: () => (this.#sentences.areDue ? this.#look() : undefined),
    })
  }

  async #look(): Promise<void> {
    if (this.#violations.length > 0) return
    const broken = await this.#sentences.look()
    if (broken !== undefined) this.#disproved('always', broken)
  }

  /** Where the sentence had looked is told first: what is wrong was written there. */
  #disproved(kind: ViolationKind, { check, detail, reads }: Broken): void {
    for (const { database, text } of reads) this.#schedule.note(`db:${database}`, 'read', text)
    this.#violate(kind, check, detail)
  }

  #breached({ edge, sentence, detail }: Breach): void {
    this.#violate('ledger', sentence, detail, edge)
  }

  #violate(kind: ViolationKind, check: string, detail: string, edge?: string): void {
    this.#schedule.note('*', 'violation', `${kind}: ${check}: ${detail}`)
    this.#violations.push({
      seed: this.#seed,
      kind,
      check,
      detail,
      ...(edge === undefined ? {} : { edge }),
      atMs: this.#schedule.nowUs / 1_000,
      faults: [...this.#faults.fired],
      ...(this.#options.plan === undefined ? {} : { plan: this.#options.plan }),
      ...(this.#trace.lines === undefined ? {} : { trace: this.#trace.lines }),
    })
  }

  /** Nothing of this world may reach into the next one. */
  #bury(): void {
    this.#faults.heal()
    for (const process of this.#plant.everybody) process.crash('the end')
  }
}

const SENTENCES = {
  uncaught: 'leaves no error uncaught',
  escape: 'stays in the simulated world',
}
