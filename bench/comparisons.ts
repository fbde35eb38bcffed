/** The comparisons on the performance page. */
import type { Comparison } from './method/page.ts'

const BY_HAND = { subject: 'fastify + pg' }
const POSTGRES_QUEUES = [
  against('Graphile Worker', 'graphile-worker'),
  against('pg-boss', 'pg-boss'),
]
const ALL_QUEUES = [...POSTGRES_QUEUES, against('BullMQ', 'bullmq')]

function against(label: string, subject: string): Comparison['rows'][number] {
  return { label: `against ${label}`, subject: 'holdfast', reference: { subject } }
}

const inBatches = (subject: string) => (row: Comparison['rows'][number]) => ({ ...row, subject })

/** The comparisons, in the order of the chart. */
export const comparisons: readonly Comparison[] = [
  {
    title: 'A transaction that enqueues a job',
    benchmark: 'enqueue',
    rate: 'rate',
    cpu: 'totalUs',
    rows: ALL_QUEUES,
  },
  {
    title: 'The same with commits of 5 ms',
    benchmark: 'enqueue-slow-commit',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [...POSTGRES_QUEUES, against('pg-boss without NOTIFY', 'pg-boss, polling')],
  },
  {
    title: 'A backlog of jobs that do nothing',
    benchmark: 'drain',
    rate: 'rate',
    cpu: 'totalUs',
    rows: ALL_QUEUES,
  },
  {
    title: 'The same with default settings',
    benchmark: 'drain-default',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [against('Graphile Worker', 'graphile-worker'), against('BullMQ', 'bullmq')],
  },
  {
    title: 'A backlog of jobs that write a row exactly once',
    benchmark: 'drain-write',
    rate: 'rate',
    cpu: 'totalUs',
    rows: ALL_QUEUES,
  },
  {
    title: 'The same if the peers use an ordinary transaction',
    benchmark: 'drain-write',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [
      against('Graphile Worker', 'graphile-worker, transaction'),
      against('pg-boss', 'pg-boss, transaction'),
    ],
  },
  {
    title: 'Such jobs of one type, in batches of 500',
    benchmark: 'drain-write-one-type',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [
      against("Graphile Worker's single jobs", 'graphile-worker'),
      against("pg-boss's batches of 500", 'pg-boss, shared transactions'),
    ].map(inBatches('holdfast, batch of 500')),
  },
  {
    title: 'The same in batches of 100, the default',
    benchmark: 'drain-write-one-type',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [
      against("Graphile Worker's single jobs", 'graphile-worker'),
      against("pg-boss's batches of 500", 'pg-boss, shared transactions'),
    ].map(inBatches('holdfast, batch')),
  },
  {
    title: 'The median time until a job starts',
    benchmark: 'job-latency',
    rate: 'p50Ms',
    cpu: 'totalUs',
    rows: ALL_QUEUES,
  },
  {
    title: 'The same with 20 ms of network delay',
    benchmark: 'job-latency-delay',
    rate: 'p50Ms',
    cpu: 'totalUs',
    rows: POSTGRES_QUEUES,
  },
  {
    title: 'An order and its job',
    benchmark: 'jobs',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [against('DBOS', 'dbos')],
  },
  {
    title: 'A workflow of three local steps',
    benchmark: 'workflows',
    rate: 'localRate',
    cpu: 'localTotalUs',
    rows: [
      { label: 'against DBOS', subject: 'holdfast', reference: { subject: 'dbos' } },
      { label: 'against Restate', subject: 'holdfast', reference: { subject: 'restate' } },
      {
        label: 'against OpenWorkflow',
        subject: 'holdfast',
        reference: { subject: 'openworkflow' },
      },
    ],
  },
  {
    title: 'A money transfer, against hand-written Fastify and pg',
    benchmark: 'transfer',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [
      { label: 'the same handler', subject: 'holdfast', reference: BY_HAND },
      { label: 'with tx.defer', subject: 'holdfast, defer', reference: BY_HAND },
    ],
  },
  {
    title: 'The same with a JWT, tenants and telemetry',
    benchmark: 'transfer-production',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [{ label: 'against hand-written code', subject: 'holdfast', reference: BY_HAND }],
  },
  {
    title: 'An order and its event',
    benchmark: 'events',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [
      { label: 'against the best library', subject: 'holdfast', reference: 'best peer' },
      {
        label: 'against a hand-written outbox',
        subject: 'holdfast',
        reference: { subject: 'hand-written outbox' },
      },
    ],
  },
  {
    title: 'Starting a service',
    benchmark: 'startup',
    rate: 'ms',
    cpu: 'cpuMs',
    rows: [{ label: 'against Fastify', subject: 'holdfast', reference: { subject: 'fastify' } }],
  },
]
