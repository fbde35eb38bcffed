/**
 * Workers in this process, on PostgreSQL in virtual time.
 */
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import type { Connection } from '../../../../src/core/db/connection.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { type VirtualProcess, VirtualTime } from '../../../conformance/work-queue/virtual-time.ts'
import { ManualWorld } from '../../../support/manual-world.ts'
import { startRelease } from './application.ts'
import type { Platform } from './faults.ts'
import { intercept, Lockstep } from './lockstep.ts'
import { Keyring } from '../../../../src/core/encryption/keyring.ts'

/** The part of the round trips that lose their connection, half of them after the statement has run. */
const LOSS_RATE = 0.02

const reset = (): Error =>
  Object.assign(new Error('The connection was reset.'), { code: 'ECONNRESET' })

const [OLD, NEW] = ['a'.repeat(64), 'b'.repeat(64)]

/** The releases turn the encryption on and rotate its key, while the earlier ones still run. */
const KEYS_BY_RELEASE = [`none,${OLD},${NEW}`, `${OLD},${NEW},none`, `${NEW},${OLD},none`]

/** The batches with an even seed are encrypted. */
function keyringOf(seed: number, release: number): Keyring | undefined {
  const encryptionKeys = KEYS_BY_RELEASE[Math.min(release, KEYS_BY_RELEASE.length - 1)]
  return seed % 2 === 0 ? new Keyring({ encryptionKeys }) : undefined
}

/** Opens a platform on an empty database. */
export async function openSimulatedPlatform(url: string, seed: number): Promise<Platform> {
  const { random } = new ManualWorld({ seed })
  const source = connectPostgres({ url, poolSize: 5 })
  const lockstep = new Lockstep(source, random)
  const time = new VirtualTime(await lockstep.createPool(1))
  const workerPool = await lockstep.createPool(2)
  const client = time.createProcess()
  const database = openDatabase(client.connections, client.world)
  const running = new Set<VirtualProcess>()
  let lossRate = 0
  // Journals store stacks, so the path of the checkout would decide when one is archived.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  await time.install()

  const makeUnreliable = (connection: Connection): Connection => {
    let isLost = false
    const unreliable = intercept(connection, async (send, pipeline = []) => {
      if ((isLost ||= random.float() < lossRate / 2)) throw reset()
      const result = await send()
      // A lost response matters most when a transaction step has committed.
      const weight = pipeline.some(({ text }) => text.includes('into committed')) ? 10 : 0.5
      if ((isLost ||= random.float() < lossRate * weight)) throw reset()
      return result
    })
    return {
      ...unreliable,
      release: ({ broken }) => connection.release({ broken: broken || isLost }),
    }
  }

  return {
    world: client.world,
    database,
    keyring: keyringOf(seed, 1),
    async tick(losesConnections) {
      lossRate = losesConnections ? LOSS_RATE : 0
      await time.settle()
      // The worker that polls first takes all due runs, so a random one is late.
      const late = [...running][Math.floor(random.float() * running.size)]
      if (late) late.isFrozen = true
      await time.advance(1_000)
      if (late) late.isFrozen = !running.has(late)
      await time.settle()
      lossRate = 0
    },
    async start(release, bank) {
      // A start is identified by its microsecond, and each reading of the clock takes one.
      await database.query('select clock_timestamp()')
      const process = time.createProcess(workerPool)
      // A stopped worker finishes its open transactions, because their locks would stop the virtual clock.
      let stopped: PromiseWithResolvers<void> | undefined
      const acquire = async (waitMs: number): Promise<Connection> => {
        await stopped?.promise
        return makeUnreliable(await process.connections.acquire(waitMs))
      }
      const host = await startRelease(
        release,
        bank,
        process.world,
        {
          ...process.connections,
          acquire,
        },
        keyringOf(seed, release),
      )
      running.add(process)
      return (signal) => {
        if (signal === 'SIGTERM') {
          process.world.timers.after(0, () => void host.drain().then(() => running.delete(process)))
          return
        }
        process.isFrozen = signal !== 'SIGCONT'
        running[process.isFrozen ? 'delete' : 'add'](process)
        stopped?.resolve()
        stopped = process.isFrozen ? Promise.withResolvers() : undefined
      }
    },
    async [Symbol.asyncDispose]() {
      for (const process of running) process.isFrozen = true
      Error.stackTraceLimit = stackTraceLimit
      lockstep[Symbol.dispose]()
      await source.close()
    },
  }
}
