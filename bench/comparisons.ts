/** The five comparisons with which the performance page starts. */
import type { Comparison } from './method/page.ts'

const BY_HAND = { subject: 'fastify + pg' }

/** The comparisons, in the order of the chart. */
export const comparisons: readonly Comparison[] = [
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
    title: 'A workflow of three local steps',
    benchmark: 'workflows',
    rate: 'localRate',
    cpu: 'localTotalUs',
    rows: [
      { label: 'against DBOS', subject: 'holdfast', reference: { subject: 'dbos' } },
      { label: 'against Restate', subject: 'holdfast', reference: { subject: 'restate' } },
    ],
  },
  {
    title: 'Loading a stream and appending an event',
    benchmark: 'streams',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [{ label: 'against Emmett', subject: 'holdfast', reference: { subject: 'emmett' } }],
  },
  {
    title: 'A sharded command, against an unsharded one',
    benchmark: 'shards',
    rate: 'rate',
    cpu: 'totalUs',
    rows: [
      { label: 'with a generated key', subject: 'holdfast', reference: 'baseline' },
      { label: "with the caller's key", subject: "holdfast, caller's key", reference: 'baseline' },
    ],
  },
]
