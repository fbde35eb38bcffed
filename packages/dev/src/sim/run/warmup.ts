/**
 * Collects the framework's own SQL statements by running a small service, so that they can be
 * prepared in advance.
 *
 * A freshly restored database has no prepared statements, so in every run the first use of each
 * statement costs 1 to 4 ms of parsing, planning and catalog reads. Before the first seed, a
 * warm-up service therefore handles a command, emits an event and consumes it. The statements that
 * it sends are prepared in every later snapshot of a service's database.
 * A second warm-up does the same for the databases on which programs run a worker.
 *
 * Invariants:
 *   warmup-depends-only-on-framework: The statements depend only on the framework, not on the user's system or on
 *     earlier seeds. Otherwise the same seed could behave differently in two processes.
 *   warmup-has-no-application-statements: The list contains no application statements, because the warm-up service
 *     sends none.
 */
import { job, schedule, workflow } from 'holdfast'
import {
  command,
  contract,
  event,
  type Schema,
  service,
  sql,
  subscribe,
  type System,
  system,
  tablesFor,
  workerSystem,
} from 'holdfast/internal'
import type { Postgres } from '../database/postgres.ts'
import type { WorkloadContext } from '../cluster/workload.ts'
import type { InstancePool, WarmupKind } from '../database/instance-pool.ts'
import { readCached, writeCached } from '../node/disk-cache.ts'
import { Run } from './run.ts'

/** The seed of the warm-up run. Any value works, because no faults are injected. */
const SEED = 1

/** This exceeds every interval at which the framework maintains its tables while it is active. */
const DURATION = '40s'

/** The maximum number of statements to collect. The framework has fewer than half as many. */
const STATEMENTS_MAX = 256

const CACHE_KEY = 'warm-up statements'

const stringSchema: Schema<string> = {
  '~standard': { version: 1, vendor: 'holdfast', validate: (value) => ({ value: String(value) }) },
}

/** This path is never read, because the warm-up database has only the framework's tables. */
const UNUSED_MIGRATIONS = new URL('file:///nowhere/')

const speaker = contract('speaker', {
  speak: command({ input: stringSchema, idempotencyKey: (text) => text }),
  said: event({ payload: stringSchema, orderingKey: (text) => text }),
})

const warmupSystem: System = system('rehearsal', {
  services: [
    service(speaker, sql({ migrations: UNUSED_MIGRATIONS }), {
      handlers: {
        speak: ({ input, emit }) => {
          emit.said(input)
        },
      },
      subscriptions: [subscribe(speaker.said, () => {})],
    }),
  ],
})

const note = job({ name: 'note', input: stringSchema, run: () => {} })

const talk = workflow({
  name: 'talk',
  input: stringSchema,
  id: (text) => text,
  events: { reply: stringSchema },
  async run(w, text) {
    await w.transaction('ask', ({ emit }) => emit(speaker.said, text))
    await w.wait('listen', 'reply', { timeout: '1h' })
    await w.step('end', () => {}, { pivot: true })
  },
})

interface Warmup {
  readonly system: System
  readonly run: (w: WorkloadContext) => Promise<void>
}

const WARMUPS: Readonly<Record<WarmupKind, Warmup>> = {
  service: {
    system: warmupSystem,
    async run(w) {
      const { speak } = w.client(speaker)
      await speak('one')
      // Repeat the idempotency key to exercise the lookup of a stored response.
      await speak('one')
    },
  },
  worker: {
    system: workerSystem({
      jobs: [note],
      workflows: [talk],
      schedules: [schedule({ name: 'daily', cron: '0 9 * * *', run() {} })],
      subscriptions: [
        subscribe(speaker.said, async ({ jobs }) => void (await jobs.enqueue(note, 'one')), {
          subscriber: 'listener',
        }),
      ],
    }),
    async run(w) {
      await w.workflows.start(talk, 'one')
      await w.sleep('5s')
      await w.workflows.send(talk, 'one', 'reply', 'two')
    },
  },
}

/** Runs a warm-up service and returns the text of its statements in order of first use. */
export async function collectFrameworkStatements(
  pool: InstancePool,
  kind: WarmupKind,
): Promise<readonly string[]> {
  const key = `${CACHE_KEY} of a ${kind}`
  const saved = readCached<readonly string[]>(key)
  if (saved !== undefined) return saved
  const texts = new Set<string>()
  const warmup = WARMUPS[kind]
  const [warmupService] = warmup.system.services
  const features = warmupService && tablesFor({ service: warmupService, hasReplicas: false })
  const [database] = await pool.resetDatabases([{ migrations: [], features }])
  if (database === undefined || warmupService === undefined) return []
  const { name } = warmupService
  const users = [{ name, service: warmupService }]
  const prepared = { name, migrations: [], users, postgres: recordQueries(database, texts) }
  await new Run(SEED, warmup.system, [prepared], {
    faultDuration: DURATION,
    faults: [],
    workload: async (w) => {
      await warmup.run(w)
      await w.sleep(DURATION)
    },
  }).finish()
  const statements = [...texts].slice(0, STATEMENTS_MAX)
  writeCached(key, () => statements)
  return statements
}

/** Wraps a database so that the text of every parameterized statement is added to `texts`. */
function recordQueries(postgres: Postgres, texts: Set<string>): Postgres {
  return {
    query: (text, params, shape) => {
      texts.add(text)
      return postgres.query(text, params, shape)
    },
    script: (text) => postgres.script(text),
    get isInTransaction() {
      return postgres.isInTransaction
    },
    takeNotifications: () => postgres.takeNotifications(),
    provideExtensions: (text) => postgres.provideExtensions(text),
    lateLibraries: [],
    cancel: () => postgres.cancel(),
    seed: (bits) => postgres.seed(bits),
    takeSnapshot: async (statements) => postgres.takeSnapshot(statements),
    restore: async (snapshot) => postgres.restore(snapshot),
  }
}
