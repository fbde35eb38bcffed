/**
 * Each mistake of a library user gets the remedy that applies to it, in words that such a user knows.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import {
  dependency,
  event,
  events,
  isHoldfastError,
  job,
  schedule,
  subscribe,
  type WorkerOptions,
  workflow,
  type WorkflowSteps,
} from 'holdfast'
import { z } from 'zod'
import { installWorkflowTraps } from '../../../packages/dev/src/traps/workflow-traps.ts'
import { openApplication } from '../client/rig.ts'

/** The terms of services, and the stored forms of names. */
const FOREIGN_TERMS = /contract|\bedges?\b|principal|shard|service|'worker'|worker[#:@]\w|'@/i

const application = await openApplication()
after(() => application[Symbol.asyncDispose]())
const client = application.connect()

const run = (): void => {}
const fail = (): never => assert.fail('broken')
const id = (): string => 'd'
/** Stands for a value that the compiler would reject. */
const untyped = (value: unknown): never => value as never

const users = events('users', { joined: event({ payload: z.string() }) })
const welcome = job({ name: 'welcome', input: z.string(), run })
const onboard = workflow({ name: 'onboard', input: z.string(), id, run: async () => {} })
const greet = subscribe(users.joined, run, { subscriber: 'mail' })

const start = (options: object) => application.startWorker({ jobs: [welcome], ...options })
const startWith = (variables: object) =>
  start({ environment: { DATABASE_URL: application.url, ...variables } })

/** Starts a worker, and rejects with the first error that it reports. */
async function report(options: WorkerOptions, begin: () => Promise<unknown>): Promise<void> {
  const reported = Promise.withResolvers<unknown>()
  const worker = await application.startWorker({ ...options, onError: reported.resolve })
  await begin()
  const error = await reported.promise
  await worker.drain()
  throw error
}

function reportRun(name: string, body: (w: WorkflowSteps) => Promise<unknown>): Promise<void> {
  const declared = workflow({ name, id, run: (w) => body(untyped(w)) })
  return report({ workflows: [declared] }, () => client.workflows.start(declared, undefined))
}

async function useRandomNumber(): Promise<void> {
  // The test kit and `holdfast dev` install these.
  const uninstall = installWorkflowTraps()
  await reportRun('random', (w) => w.step(`draw ${Math.random()}`, run)).finally(uninstall)
}

const declareRelease = (step: string) =>
  workflow({
    name: 'release',
    id,
    async run(w) {
      await w.step(step, run)
      await w.sleep('pause', '1d')
    },
  })

async function renameStep(): Promise<void> {
  const before = declareRelease('first')
  const worker = await application.startWorker({ workflows: [before] })
  await worker.workflows.start(before, undefined, { tenant: 'k' })
  await worker.settle()
  await worker.drain()
  await application.startWorker({ workflows: [declareRelease('renamed')] })
}

const changeSchema = () =>
  report({ jobs: [job({ name: 'changed', input: z.number(), run })] }, () =>
    client.jobs.enqueue(job({ name: 'changed', input: z.string() }), 'a'),
  )

async function reuseId(): Promise<void> {
  await client.workflows.start(onboard, 'a', { tenant: 'k' })
  await client.workflows.start(onboard, 'b', { tenant: 'k' })
}

const every = (cron: string, timeZone = 'UTC') => ({ cron, timeZone, input: 'a' })
const UNKNOWN_OPTION = /unknown option.*\nUse one of the valid options/

/** Each pattern matches the message and, after a line break, the fix. */
const MISTAKES: readonly (readonly [name: string, provoke: () => unknown, remedy: RegExp])[] = [
  ['an option of a job', () => job(untyped({ name: 'a', run, retries: 3 })), UNKNOWN_OPTION],
  [
    'an option of a workflow',
    () => workflow(untyped({ name: 'a', id, run, retries: 3 })),
    UNKNOWN_OPTION,
  ],
  [
    'an option of a subscription',
    () => subscribe(users.joined, run, untyped({ name: 'a' })),
    UNKNOWN_OPTION,
  ],
  ['an option of a worker', () => start({ port: 80 }), UNKNOWN_OPTION],
  [
    'an option of enqueue',
    () => client.jobs.enqueue(welcome, 'a', untyped({ jobId: 'a' })),
    UNKNOWN_OPTION,
  ],
  ['a name with a space', () => job({ name: 'a b', run }), /name.*\nCorrect the declaration/],
  [
    'a duration with an unknown unit',
    () => job({ name: 'a', run, timeout: untyped('5 moments') }),
    /\n.*units ms, s/,
  ],
  [
    'a declared cron expression',
    () => schedule({ name: 'a', cron: '* *', run }),
    /\nWrite five fields/,
  ],
  [
    'a cron expression at run time',
    () => client.jobs.schedule(welcome, 'a', every('* *')),
    /\nWrite five fields/,
  ],
  [
    'a date that never comes',
    () => client.jobs.schedule(welcome, 'a', every('0 0 31 2 *')),
    /\nCheck the day/,
  ],
  [
    'a time zone',
    () => client.jobs.schedule(welcome, 'a', every('@daily', 'Berlin')),
    /\nUse an IANA name/,
  ],
  [
    'a value that is no event',
    () => events('users', { joined: untyped(1) }),
    /declare it with `event/,
  ],

  ['a worker without work', () => start({ jobs: [] }), /\nList them/],
  ['two jobs with one name', () => start({ jobs: [welcome, welcome] }), /two jobs are named/],
  ['a workflow among the jobs', () => start({ jobs: [onboard] }), /not the result of job\(\)/],
  ['an import that is undefined', () => start({ jobs: [undefined] }), /not the result of job\(\)/],
  [
    'an event as a subscription',
    () => start({ subscriptions: [users.joined] }),
    /result of subscribe\(\)/,
  ],
  ['two handlers for one event', () => start({ subscriptions: [greet, greet] }), /two handlers/],
  [
    'no subscriber',
    () => start({ subscriptions: [subscribe(users.joined, run)] }),
    /Add the option `subscriber`/,
  ],
  [
    'a dependency that throws',
    () => start({ dependencies: [dependency('mailer', fail)] }),
    /the worker could not create 'mailer'\n.*cause/,
  ],
  ['no database', () => start({ environment: {} }), /\n.*set DATABASE_URL/],
  [
    'another kind of database',
    () => startWith({ DATABASE_URL: 'mysql://localhost' }),
    /must look like postgres:/,
  ],
  [
    'a missing database',
    () => startWith({ DATABASE_URL: `${application.url}_missing` }),
    /\n.*or create it/,
  ],
  [
    'a pool size',
    () => startWith({ HOLDFAST_DB_POOL_SIZE: 'many' }),
    /POOL_SIZE must be.*\nCorrect the variables/,
  ],
  [
    'an admin port without a token',
    () => startWith({ HOLDFAST_ADMIN_PORT: '0' }),
    /HOLDFAST_ADMIN_TOKEN/,
  ],

  ['an invalid input', () => client.jobs.enqueue(welcome, untyped(1)), /\nCorrect the fields/],
  [
    'a large input',
    () => client.jobs.enqueue(welcome, 'a'.repeat(2e6)),
    /\nStore the data elsewhere/,
  ],
  [
    'a priority',
    () => client.jobs.enqueue(welcome, 'a', { priority: 1_000 }),
    /from -100 to 100\nCorrect the value/,
  ],
  ['a cursor', () => client.jobs.list(welcome, { after: 'page 2' }), /\nPass the value exactly/],
  [
    'an override for no tenant',
    () => client.jobs.override(welcome, { pause: true }, { tenant: undefined }),
    /\nName a tenant/,
  ],
  ['an ID with another input', reuseId, /\nUse a new ID/],
  [
    'an event without a subscriber',
    () => client.emit(users.joined, 'a'),
    /\nStart a worker that lists/,
  ],
  [
    'an invalid payload',
    () => client.emit(users.joined, untyped(1)),
    /\nEmit a payload that matches/,
  ],

  ['a changed schema', changeSchema, /\nLet the schema accept.*`version`.*`upcast`/],
  [
    'a random number outside a step',
    useRandomNumber,
    /Move it into a step.*\nChange the workflow's code/,
  ],
  [
    'a name for two steps',
    () => reportRun('twice', (w) => w.step('a', run).then(() => w.step('a', run))),
    /its own name.*\nChange the workflow's code/,
  ],
  [
    'a Map as a result',
    () => reportRun('map', (w) => w.step('a', () => new Map())),
    /Pass \[\.\.\.value\].*\nChange the workflow's code/,
  ],
  ['a renamed step', renameStep, /ID 'd' \(tenant k\).*\n.*`w\.since`/],
]

for (const [name, provoke, remedy] of MISTAKES)
  test(`the error for ${name} names its remedy`, () =>
    assert.rejects(
      async () => provoke(),
      (error) => {
        assert.ok(isHoldfastError(error), String(error))
        const text = `${error.message}\n${error.fix}`
        assert.match(text, remedy)
        assert.doesNotMatch(text, FOREIGN_TERMS)
        if (!remedy.source.includes('upcast') && !remedy.source.includes('since'))
          assert.doesNotMatch(error.fix, /upcast/)
        return true
      },
    ))
