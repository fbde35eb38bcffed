/**
 * The plant: everything that one seed's world consists of, put together.
 */
import {
  HoldfastError,
  Topology,
  hostService,
  type System,
  type Fact,
  type Observe,
  type Migration,
} from 'holdfast/internal'
import type { Running, Stoppable } from './monitors/shutdown-leaks.ts'
import { never } from './current-process.ts'
import type { SimulatedBroker } from './network/broker.ts'
import { Directory } from './network/discovery.ts'
import type { Faults } from './faults/fault.ts'
import { foreignProgram, PORT } from './process/external-stub.ts'
import { instanceNames, instancesIn } from './process/instances.ts'
import { killAtCommit } from './faults/nemesis.ts'
import type { SimulatedNetwork } from './network/network.ts'
import type { SimulateOptions } from './options.ts'
import { plainProgram } from './programs/program.ts'
import type { Postgres } from './database/postgres.ts'
import type { Preparation, Tenant } from './programs/prepare.ts'
import { chance } from './prng.ts'
import {
  type ClockError,
  described,
  type Incarnation,
  type Nature,
  Process,
  type Program,
  type Surroundings,
} from './process/process.ts'
import { withOwnModules } from './process/module-isolation.ts'
import { costly, priceOf } from './process/cpu-model.ts'
import type { Rollout, Version } from './process/rolling-deploy.ts'
import type { Schedule } from './time/scheduler.ts'
import { type Primary, type Replica, replicasOf } from './database/replica.ts'
import { withStatementStacks } from './verdict/source-line.ts'
import { connectionsOf, DatabaseServer } from './database/server.ts'

/** A database with those who use it, and what it takes to run them. */
export interface Prepared extends Preparation {
  readonly postgres: Postgres
}

/** What the plant is built from. */
export interface Ground {
  readonly seed: number
  readonly system: System
  readonly prepared: readonly Prepared[]
  readonly foreign?: SimulateOptions['foreign']
  readonly instances?: SimulateOptions['instances']
  readonly cpu?: SimulateOptions['cpu']
  readonly modules?: SimulateOptions['modules']
  readonly replicas?: SimulateOptions['replicas']
  readonly observe: SimulateOptions['observe']
  /** Says which version of a service runs. */
  readonly rollout: Rollout
  /** What carries the events, if it is not HTTP push. */
  readonly broker: SimulatedBroker | undefined
  readonly schedule: Schedule
  readonly faults: Faults
  readonly network: SimulatedNetwork
  readonly surroundings: Surroundings
  /** Hears of each commit, on any server. */
  readonly committed: () => void
}

/** All processes and servers of one world. */
export interface Plant {
  readonly servers: ReadonlyMap<string, DatabaseServer>
  readonly replicas: readonly Replica[]
  readonly services: readonly Process[]
  readonly foreign: readonly Process[]
  /** Every process that was ever made, the client among them. */
  readonly everybody: readonly Process[]
  /** Starts the process of the test, which runs `work` once. */
  client(work: (incarnation: Incarnation) => Promise<void>): Process
  /** The services that do not serve now, foreign ones among them, each with the reason. */
  down(): readonly string[]
  readonly resolve: (target: string) => string | readonly string[]
  readonly observeAs: (name: string) => Observe
  /** What is needed to stop each declared service that runs. */
  readonly running: () => readonly Running[]
}

/** Builds the world of a seed. Nothing runs yet. */
export function buildPlant(ground: Ground): Plant {
  const { system, schedule, network, surroundings } = ground
  const ready = new WeakSet<Incarnation>()
  const started = new WeakMap<Incarnation, Stoppable>()
  const servers = new Map<string, DatabaseServer>()
  const primaries = new Map<string, Primary>()
  const replicas: Replica[] = []
  const everybody: Process[] = []
  const { seed, faults } = ground
  const instances = instancesIn(ground.seed, ground.instances)
  const several = severalOrigins(instances)
  const directory = new Directory({ seed, schedule, faults, origins: several })
  const resolve: Plant['resolve'] = (target) => several.get(target) ?? `http://${target}`
  const join = (
    name: string,
    program: Program,
    nature: Pick<Nature, 'service' | 'price'> = {},
  ): Process => {
    const clockError = clockErrorOf(name, ground)
    const process = new Process(name, program, surroundings, { ...nature, clockError })
    network.join(process)
    everybody.push(process)
    return process
  }
  const observeAs =
    (name: string): Observe =>
    (fact) => {
      schedule.note(name, 'fact', describedFact(fact))
      ground.observe?.(fact)
    }
  const services = ground.prepared.flatMap(({ tenants, ...prepared }) => {
    const users: (readonly Process[])[] = []
    const isPlain = tenants.some((each) => 'plain' in each)
    const server = serverOf(ground, prepared, { users, isPlain })
    servers.set(prepared.name, server)
    primaries.set(prepared.name, { server, postgres: prepared.postgres })
    const { migrations } = prepared
    for (const tenant of tenants) {
      const room = { migrations, server, replicas, directory, observeAs, ready, started }
      const program = programOf(tenant, ground, room)
      const kind = 'service' in tenant ? 'declared' : 'plain'
      const nature = { service: tenant.name, price: priceOf(ground.cpu?.[tenant.name], kind) }
      const names = instanceNames(tenant.name, instances[tenant.name])
      users.push(names.map((name) => join(name, program, nature)))
    }
    return users.flat()
  })
  replicas.push(...replicasOf(ground.replicas ?? {}, { seed: ground.seed, schedule, primaries }))
  const foreign = system.foreign.map(({ name }) =>
    join(name, foreignProgram(name, foreignNamed(name, ground.foreign), ready)),
  )
  const mortals = [...services, ...foreign]
  return {
    servers,
    replicas,
    services,
    foreign,
    everybody,
    client: (work) => {
      const process = join('client', work)
      process.start()
      return process
    },
    down: () => mortals.flatMap((each) => absenceOf(each, ready, ground)),
    resolve,
    observeAs,
    running: () => services.flatMap(({ alive }) => runningIn(started, alive)),
  }
}

/** Why a process does not serve now. */
function absenceOf(
  { name, service, alive, lastWords, pausedUntilUs }: Process,
  ready: WeakSet<Incarnation>,
  { schedule, network }: Pick<Ground, 'schedule' | 'network'>,
): readonly string[] {
  if (alive === undefined || !ready.has(alive)) return [`${name} is down: ${lastWords}`]
  const mistake = network.neverListened(service)
  if (mistake !== undefined) return [mistake]
  return pausedUntilUs > schedule.nowUs ? [`${name} stands still`] : []
}

function runningIn(
  started: WeakMap<Incarnation, Stoppable>,
  incarnation: Incarnation | undefined,
): readonly Running[] {
  const stoppable = incarnation && started.get(incarnation)
  if (incarnation === undefined || stoppable === undefined) return []
  return [{ incarnation, ...stoppable }]
}

/**
 * The server of a database. Whoever uses it may die of a commit: of a shared one, any of the services,
 * and of its instances the one whose commit it is.
 */
function serverOf(
  ground: Ground,
  { name, postgres }: Pick<Prepared, 'name' | 'postgres'>,
  {
    users,
    isPlain,
  }: { readonly users: readonly (readonly Process[])[]; readonly isPlain: boolean },
): DatabaseServer {
  const { seed, schedule, faults } = ground
  const committed = (ordinal: number, client: Incarnation): void => {
    ground.committed()
    const whose = Math.floor(chance(seed, `whose commit ${name}`, ordinal) * users.length)
    const instances = users[whose] ?? []
    const process = instances.find((each) => each === client.process) ?? instances[0]
    if (process !== undefined) killAtCommit({ seed, faults }, process, ordinal)
  }
  return new DatabaseServer({
    name,
    seed,
    schedule,
    faults,
    postgres,
    clockError: clockErrorOf(`db:${name}`, ground),
    committed,
    ...(isPlain && { connectionsMax: CONNECTIONS_OF_PLAIN }),
  })
}

/** What PostgreSQL allows unless it is configured; the pool of a plain service has its own bound. */
const CONNECTIONS_OF_PLAIN = 100

/** How wrong a clock is at most: two seconds, and 17 seconds a day. */
const SKEW = { offsetMs: 2_000, driftPpm: 200 }

/** How wrong the clock of this process, or server, is. */
function clockErrorOf(name: string, { seed, faults }: Pick<Ground, 'seed' | 'faults'>): ClockError {
  if (!faults.lasts('skew', name)) return { offsetMs: 0, driftPpm: 0 }
  const part = (about: string): number => 2 * chance(seed, `skew ${about} ${name}`) - 1
  return { offsetMs: part('offset') * SKEW.offsetMs, driftPpm: part('drift') * SKEW.driftPpm }
}

/** What a program finds around it. */
interface Room {
  readonly migrations: readonly Migration[]
  readonly server: DatabaseServer
  /** Of all databases; there are none before the first process starts. */
  readonly replicas: readonly Replica[]
  readonly directory: Directory
  readonly observeAs: Plant['observeAs']
  readonly ready: WeakSet<Incarnation>
  readonly started: WeakMap<Incarnation, Stoppable>
}

/** What the processes of a service run. */
function programOf(
  tenant: Tenant,
  ground: Pick<Ground, 'rollout' | 'system' | 'broker' | 'modules'>,
  room: Room,
): Program {
  const { rollout, system, broker, modules } = ground
  if ('service' in tenant) {
    const present = { service: tenant.service, system }
    const versionOf = async (process: string): Promise<Version> => {
      const version = rollout.versionOf(process, present)
      const isOwn = version === present && modules instanceof URL
      return isOwn ? withOwnModules(modules, present) : version
    }
    return serviceProgram({ versionOf, broker, ...room })
  }
  return plainProgram({
    service: tenant.plain,
    server: room.server,
    replicas: room.replicas,
    ready: (incarnation) => room.ready.add(incarnation),
  })
}

/** What a process runs to be a service: the very host that production runs. */
function serviceProgram(
  options: Room &
    Pick<Ground, 'broker'> & { readonly versionOf: (process: string) => Promise<Version> },
): Program {
  const { versionOf, migrations, server, directory, observeAs, ready, started } = options
  return async (incarnation) => {
    const { world, name, process } = incarnation
    const { service, system } = await versionOf(process.name)
    const { handlerUs } = process.price
    const occupy = async (): Promise<void> => incarnation.occupy(handlerUs)
    const topology = new Topology(world, directory.lookupsOf(incarnation))
    await topology.start()
    const host = hostService({
      service: withStatementStacks(handlerUs === 0 ? service : costly(service, occupy)),
      system,
      world,
      connections: connectionsOf(server, incarnation, { areLentOn: false }),
      migrations,
      resolve: (target) => (topology.knows(target) ? topology.resolve(target) : `http://${target}`),
      unreachable: (target) => topology.unreachable(target),
      observe: observeAs(name),
      broker: options.broker?.of(incarnation),
    })
    const listener = await world.network.listen({ host: service.name, port: PORT }, host.handle)
    await host.start()
    ready.add(incarnation)
    const stop = async (): Promise<void> => {
      topology.stop()
      await host.drain()
      await listener.close()
    }
    started.set(incarnation, { stop, ledger: () => host.ledger() })
    await never()
  }
}

/** Where the instances are of each service that has several: each listens on a host with its own name. */
function severalOrigins(
  instances: Readonly<Record<string, number>>,
): ReadonlyMap<string, readonly string[]> {
  return new Map(
    Object.entries(instances)
      .filter(([, count]) => count > 1)
      .map(([name, count]) => [
        name,
        instanceNames(name, count).map((instance) => `http://${instance}`),
      ]),
  )
}

function foreignNamed(
  name: string,
  programs: SimulateOptions['foreign'] = {},
): NonNullable<SimulateOptions['foreign']>[string] {
  const program = programs[name]
  if (program !== undefined) return program
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `nobody plays the foreign service '${name}' in the simulation`,
    fix: `Give simulate a program for it: foreign: { ${name}: (environment) => handler }.`,
  })
}

/** In one pass over the fact: there is one for nearly every event. */
function describedFact(fact: Fact): string {
  let words = ''
  for (const name of Object.keys(fact)) {
    if (name === 'service') continue
    const value: unknown = fact[name as keyof Fact] // it is one of its own names
    if (words !== '') words += ' '
    words += `${name}=${name === 'error' ? described(value) : plain(value)}`
  }
  return words
}

function plain(value: unknown): string {
  if (typeof value === 'string') return value
  // Most of the rest, and as JSON has it.
  if (value === undefined || typeof value === 'boolean') return String(value)
  return JSON.stringify(value) ?? 'undefined'
}
