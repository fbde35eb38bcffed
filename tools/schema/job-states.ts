/**
 * The values of `hf.job.status`, and every change from one to another.
 *
 * `test/core/jobs/states.pg.test.ts` compares these tables with what real jobs and runs do.
 */
import type { JobStatus, WorkflowStatus } from 'holdfast'

/** A stored status, and the statuses that users see instead. */
interface State {
  readonly meaning: string
  readonly ofJob: readonly JobStatus[]
  readonly ofRun: readonly WorkflowStatus[]
}

/** In the order of the diagram's columns. */
export const STATES = {
  unmatched: {
    meaning: 'It has the events of a run that has not started',
    ofJob: [],
    ofRun: [],
  },
  scheduled: {
    meaning: 'It waits for `wake_at`, or a run for an event or a child',
    ofJob: ['scheduled', 'retrying'],
    ofRun: ['waiting', 'retrying', 'compensating'],
  },
  blocked: {
    meaning: 'It waits for an earlier job with its unique key',
    ofJob: ['blocked'],
    ofRun: [],
  },
  ready: {
    meaning: 'It waits for a free slot or a limit',
    ofJob: ['ready', 'retrying'],
    ofRun: ['ready', 'retrying', 'compensating', 'parked'],
  },
  running: {
    meaning: 'A worker has a lease on it until `wake_at`',
    ofJob: ['running'],
    ofRun: ['running', 'retrying', 'compensating', 'parked', 'abandoned'],
  },
  parked: {
    meaning: 'It needs an operator or another release',
    ofJob: ['parked'],
    ofRun: ['parked'],
  },
  completed: {
    meaning: 'A job has succeeded, or a run has ended by itself',
    ofJob: ['completed'],
    ofRun: ['completed', 'failed', 'compensated'],
  },
  failed: {
    meaning: 'A job gets no further attempt',
    ofJob: ['failed'],
    ofRun: [],
  },
  canceled: {
    meaning: 'It was ended from outside',
    ofJob: ['canceled'],
    ofRun: ['abandoned'],
  },
} as const satisfies Readonly<Record<string, State>>

/** A stored status, or `new` for a row that is being inserted. */
export type Status = keyof typeof STATES | 'new'

/** One cause, which leads from any of several statuses to one. */
export type Transition = readonly [from: readonly Status[], to: Status, cause: string]

/** The rows of the diagram, under their headings. */
export const TRANSITIONS: Readonly<Record<string, readonly Transition[]>> = {
  'The usual path': [
    [['new'], 'ready', 'Enqueued or started'],
    [['new'], 'scheduled', 'The same, with a delay'],
    [['scheduled'], 'ready', 'Due, or woken early'],
    [['ready'], 'running', 'Claimed'],
    [['running'], 'completed', 'The function returns'],
  ],
  'Other ends of an attempt': [
    [['running'], 'scheduled', 'It will be retried, or a run waits'],
    [['running'], 'ready', 'Handed over, or the lease expires'],
    [['running'], 'failed', 'Out of attempts, or a permanent error'],
    [['running'], 'parked', 'It cannot go on, as listed below'],
  ],
  'Unique keys': [
    [['ready'], 'blocked', 'An earlier job has not finished'],
    [['blocked'], 'ready', 'Time to check again'],
    [['blocked', 'ready'], 'scheduled', 'Replaced, with a delay'],
  ],
  'Cancellations and repairs': [
    [
      ['scheduled', 'blocked', 'ready', 'parked'],
      'canceled',
      'A job is canceled, or a run abandoned',
    ],
    [['running'], 'canceled', 'The same, once the attempt stops'],
    [['scheduled', 'ready'], 'parked', 'Canceled with an unknown outcome'],
    [['parked'], 'ready', 'Retried, or offered again'],
    [['failed'], 'ready', 'Retried'],
  ],
  Workflows: [
    [['new'], 'unmatched', 'An event precedes its run'],
    [['unmatched'], 'ready', 'That run is started'],
    [['unmatched'], 'scheduled', 'The same, with a delay'],
    [['scheduled'], 'parked', 'A starting release does not fit the run'],
    [['completed'], 'ready', 'A run is repaired, or undone by its parent'],
    [['canceled'], 'ready', 'Its parent is repaired'],
  ],
  'Missed occurrences of a schedule': [
    [['scheduled'], 'failed', 'One job stands for them'],
    [['scheduled'], 'completed', 'One failed run stands for them'],
  ],
}
