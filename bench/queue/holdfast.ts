/** Holdfast as a library: `connect` in the web process, and `startWorker` in another one. */
import assert from 'node:assert/strict'
import { connect, job, startWorker } from 'holdfast'
import { z } from 'zod'
import { type Library, type OnStarted, type Settings, TYPES, WORKER_POOL_SIZE } from './library.ts'

const producer = connect({ environment: {} })

/** The worker holds as many jobs as Graphile Worker's local queue. */
const FAST_SETTINGS = { concurrency: 500 }

const Input = z.object({ orderId: z.string(), sentMs: z.number(), tenant: z.string().optional() })

/** These subjects have the worker's default settings in every variant. The second has the size of pg-boss's batches. */
const BATCHES: Readonly<Record<string, { readonly maxSize?: number }>> = {
  'holdfast, batch': {},
  'holdfast, batch of 500': { maxSize: 500 },
}

function declareBatchJob(name: string, subject: string, onStarted: OnStarted) {
  return job({
    name,
    input: Input,
    batch: {
      ...BATCHES[subject],
      run({ items, complete }) {
        for (const { input } of items) void onStarted(input)
        const ids = items.map(({ input }) => input.orderId)
        return complete(({ tx }) =>
          tx.query('insert into shipments select unnest($1::text[])', [ids]),
        )
      },
    },
  })
}

function declareJobs({ subject, writesRow, hasShortRetention }: Settings, onStarted: OnStarted) {
  if (subject in BATCHES) return TYPES.map((name) => declareBatchJob(name, subject, onStarted))
  const write = subject.endsWith('defer') ? 'defer' : 'query'
  return TYPES.map((name) =>
    job({
      name,
      input: Input,
      ...(hasShortRetention && { retention: '30s' }),
      async run({ input, complete }) {
        await onStarted(input)
        if (!writesRow) return undefined
        return complete(async ({ tx }) => {
          await tx[write]('insert into shipments values ($1)', [input.orderId])
        })
      },
    }),
  )
}

const usesDefaults = (settings: Settings): boolean =>
  settings.usesDefaults === true || settings.subject in BATCHES

/** The subjects whose name begins with `holdfast`. */
export const holdfast: Library = {
  async startProducer(settings, direct) {
    const jobs = declareJobs(settings, () => undefined)
    const migrator = await startWorker({ jobs, environment: { DATABASE_URL: settings.directUrl } })
    await migrator.drain()
    const jobOf = (type: string) =>
      jobs[TYPES.indexOf(type)] ?? assert.fail(`Unknown type '${type}'.`)
    return {
      isTransactional: true,
      enqueue: (client, type, payload) =>
        producer.in(client).jobs.enqueue(jobOf(type), payload, { tenant: payload.tenant }),
      enqueueMany: (client, type, payloads) =>
        producer.in(client).jobs.enqueueMany(
          jobOf(type),
          payloads.map((input) => ({ input, tenant: input.tenant })),
        ),
      hasUnfinished: async () =>
        (await direct.query("select from hf.job where status <> 'completed' limit 1")).rowCount ===
        1,
      deleteFinished: () => direct.query("delete from hf.job where status = 'completed'"),
    }
  },

  startWorker: (settings, onStarted) =>
    startWorker({
      ...(!usesDefaults(settings) && FAST_SETTINGS),
      jobs: declareJobs(settings, onStarted),
      environment: {
        NODE_ENV: 'production',
        DATABASE_URL: settings.url,
        DATABASE_LISTEN_URL: settings.listenUrl,
        HOLDFAST_DB_POOL_SIZE: usesDefaults(settings) ? undefined : String(WORKER_POOL_SIZE),
      },
    }),
}
