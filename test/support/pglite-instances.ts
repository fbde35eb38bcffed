/**
 * PGlite instances that the tests of one process reuse, because starting one takes a third of a second and migrating it
 * twice as long. Each test begins with a snapshot of an empty database or of a template.
 */
import type { PGlite } from '@electric-sql/pglite'
import {
  measureFunctionTable,
  type PortableModule,
} from '../../packages/dev/src/pglite/portable-snapshot.ts'
import { type Snapshot, Snapshotter } from '../../packages/dev/src/pglite/snapshot.ts'
import { openPglite } from '../../src/core/db/pglite/open.ts'
import { connectOpenPglite } from '../../src/core/db/pglite/pglite.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { ConnectionPool } from '../../src/core/db/connection.ts'
import { fillTemplate, type Template } from './migrated-templates.ts'

/** How long a closed pool waits for the test to release its connection. */
const RELEASE_MS_MAX = 1_000
const ACQUIRE_MS_MAX = 60_000

const spare: Instance[] = []
let hasEnded = false

/** Returns a pool for one test. After `close`, the test can no longer reach the instance. */
export async function borrowPglite(template: Template | undefined): Promise<ConnectionPool> {
  const preferred = spare.findLastIndex((each) => each.hasSnapshot(template))
  // An index of -1 takes the last one.
  const instance = spare.splice(preferred, 1)[0] ?? (await Instance.open())
  await instance.reset(template)
  const { pool } = instance
  let closed: Promise<void> | undefined
  return {
    exclusive: pool.exclusive,
    async acquire(waitMsMax) {
      if (closed === undefined) return pool.acquire(waitMsMax)
      throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the test has closed this database' })
    },
    close: () => (closed ??= giveBack(instance)),
  }
}

/** An open PGlite has a timer that would keep the process alive. */
export async function closePgliteInstances(): Promise<void> {
  hasEnded = true
  await Promise.all(spare.splice(0).map(({ pool }) => pool.close()))
}

async function giveBack(instance: Instance): Promise<void> {
  // The `after` hooks of a file that runs alone follow `closePgliteInstances`.
  if ((await instance.isReusable()) && !hasEnded) spare.push(instance)
  else await instance.pool.close()
}

class Instance {
  readonly pool: ConnectionPool
  readonly #module: PortableModule
  readonly #functionCount: number
  readonly #snapshotter: Snapshotter
  readonly #empty: Snapshot
  readonly #templates = new Map<Template, Snapshot>()

  private constructor(pool: ConnectionPool, module: PortableModule) {
    this.pool = pool
    this.#module = module
    this.#functionCount = measureFunctionTable(module)
    this.#snapshotter = new Snapshotter(module)
    this.#empty = this.#snapshotter.take()
  }

  static async open(): Promise<Instance> {
    const database = await openPglite({ directory: undefined })
    const pool = await connectOpenPglite(database)
    const connection = await pool.acquire(ACQUIRE_MS_MAX)
    // Part of a loaded library's state is outside the memory, so it must precede every snapshot.
    await connection.script(`load 'plpgsql'`)
    connection.release({ broken: false })
    // PGlite declares only the generic Emscripten module type.
    return new Instance(pool, (database as PGlite).Module as unknown as PortableModule)
  }

  hasSnapshot(template: Template | undefined): boolean {
    return template === undefined || this.#templates.has(template)
  }

  async reset(template: Template | undefined): Promise<void> {
    const snapshot = template === undefined ? undefined : this.#templates.get(template)
    await this.#whileIdle(ACQUIRE_MS_MAX, () => this.#snapshotter.restore(snapshot ?? this.#empty))
    if (template === undefined || snapshot !== undefined) return
    await fillTemplate(this.pool, template)
    await this.#whileIdle(ACQUIRE_MS_MAX, () =>
      this.#templates.set(template, this.#snapshotter.take()),
    )
  }

  /** False if the test still holds its connection, or has loaded a library such as an extension. */
  isReusable(): Promise<boolean> {
    const hasSameLibraries = () => measureFunctionTable(this.#module) === this.#functionCount
    return this.#whileIdle(RELEASE_MS_MAX, hasSameLibraries).catch(() => false)
  }

  async #whileIdle<T>(waitMsMax: number, work: () => T): Promise<T> {
    const connection = await this.pool.acquire(waitMsMax)
    try {
      return work()
    } finally {
      connection.release({ broken: false })
    }
  }
}
