/**
 * One case for each operation that changes something. They run in order on one system.
 */
import assert from 'node:assert/strict'
import type { AuditEntry } from '../../../src/core/db/audit.ts'
import type { OperationResults } from '../../../src/serve/extensions.ts'
import { bucketOf } from '../../../src/extensions/sharding/routing/bucket.ts'
import { eventually } from '../../support/eventually.ts'
import { declareOffice } from './desk/office.ts'
import type { DeskDatabases, Office } from './rig.ts'

/** The same request as a command and as the parameters of the operation. */
export interface Request {
  readonly command: readonly string[]
  readonly parameters: object
}

/** An operation, and the entry that it must write. */
export interface Change {
  readonly operation: keyof OperationResults
  readonly entry: Partial<AuditEntry>
  /** Prepares a state that needs access to the databases. */
  readonly arrange?: (databases: DeskDatabases) => Promise<unknown>
  /** Waits until the operation has something to change. */
  readonly request: (office: Office) => Request | Promise<Request>
}

const sharding = declareOffice({ isSharded: true }).services[0]?.db.sharding ?? assert.fail()

function keyIn(bucket: number): string {
  return 'abcdefgh'.split('').find((key) => bucketOf(sharding, key) === bucket) ?? assert.fail()
}

const WORKFLOW = { name: 'file', id: 'first' }
const EDGE = 'desk>books'

const onWorkflow = (action: string) => (): Request => ({
  command: ['workflows', action, WORKFLOW.name, WORKFLOW.id],
  parameters: WORKFLOW,
})

const onProjection =
  (name: string, action: string, ...flags: string[]) =>
  (): Request => ({
    command: ['projections', action, name, ...flags],
    parameters: { name, version: 1 },
  })

const PERIOD = { from: '2020-01-01T00:00Z', to: '2021-06-01T00:00Z', allow: 'duplicate' }

// Each shard gets the same ID, which must not fail the moves that follow.
const INSERT_SCHEDULE = `insert into hf.job_schedule (name, tenant, id, cron, time_zone, input, slot_at, next_at, bucket)
   select 'remind', '', 'ada', '@yearly', 'UTC', '"a"', '2200-01-01', '2200-01-01', coalesce(min(bucket), -1)
   from hf.shard_bucket where state = 'owned' on conflict do nothing`

function onSchedule(kind: 'declared' | 'of a job', verb: 'backfill' | 'trigger'): Change {
  const isOfJob = kind === 'of a job'
  const name = isOfJob ? 'remind' : 'yearly'
  const action = verb === 'trigger' ? 'run' : verb
  const options = { ...(isOfJob && { id: 'ada' }), ...(verb === 'backfill' && PERIOD) }
  const flags = Object.entries(options).map(([option, value]) => `--${option}=${value}`)
  return {
    operation: `schedules.${verb}`,
    entry: { kind: 'schedule', subject: isOfJob ? 'remind ada' : name, action },
    ...(isOfJob && { arrange: (databases) => databases.onEachShard(INSERT_SCHEDULE) }),
    async request(office) {
      await eventually(async () => {
        const [declared] = await office.admin('schedules.list')
        assert.ok(Date.parse(declared?.nextAt ?? '') > Date.now(), 'no slot is pending')
      })
      return { command: ['schedules', action, name, ...flags], parameters: { name, ...options } }
    },
  }
}

async function waitForDeadLetters(office: Office): Promise<string> {
  await eventually(async () => assert.equal((await office.admin('deadLetters.preview')).count, 2))
  return (await office.admin('deadLetters.preview')).letters[0]?.id ?? assert.fail()
}

async function latestMove(office: Office): Promise<string> {
  return (await office.admin('shards.status')).moves[0]?.id ?? assert.fail()
}

/** Waits for the rebuilds and moves that an instance runs, because they prevent the next move. */
async function waitForBackgroundWork(office: Office): Promise<void> {
  if (!office.deployment.isSharded) return
  await eventually(async () => {
    const { moves } = await office.admin('shards.status')
    assert.ok(moves.every(({ finishedAt }) => finishedAt !== undefined))
    assert.ok((await office.admin('projections.list')).every(({ status }) => status !== 'building'))
  })
}

/** The runs and the dead letters are spread over both shards. */
export const CHANGES: readonly Change[] = [
  {
    operation: 'workflows.retry',
    entry: { kind: 'workflow', subject: 'file first', action: 'retry' },
    async request(office) {
      await office.open(WORKFLOW.id, keyIn(0))
      await office.open('second', keyIn(1))
      await eventually(async () =>
        assert.ok((await office.admin('workflows.show', WORKFLOW)).entries[0]?.step.setback),
      )
      return onWorkflow('retry')()
    },
  },
  ...(['retry', 'cancel'] as const).map((action): Change => ({
    operation: `jobs.${action}`,
    entry: { kind: 'job', subject: 'scan', action, count: 2 },
    async request(office) {
      await eventually(async () =>
        assert.equal((await office.admin('jobs.list', { status: 'scheduled' })).length, 2),
      )
      return {
        command: ['jobs', action, 'scan', '--all', '--yes'],
        parameters: { name: 'scan', all: true },
      }
    },
  })),
  {
    operation: 'overrides.set',
    entry: { kind: 'override', subject: 'desk', action: 'rate 900/s for 1h' },
    request: () => ({
      command: ['overrides', 'set', 'desk', '--rate', '900', '--for', '1h'],
      parameters: { target: 'desk', rate: 900, for: '1h' },
    }),
  },
  {
    operation: 'overrides.clear',
    entry: { kind: 'override', subject: 'desk', action: 'clear' },
    request: () => ({ command: ['overrides', 'clear', 'desk'], parameters: { target: 'desk' } }),
  },
  {
    operation: 'tenants.erase',
    entry: { kind: 'tenant', subject: 'gone', action: 'erase' },
    request: () => ({
      command: ['tenants', 'erase', 'gone', '--yes'],
      parameters: { tenant: 'gone' },
    }),
  },
  { operation: 'workflows.cancel', entry: { action: 'cancel' }, request: onWorkflow('cancel') },
  {
    operation: 'workflows.abandon',
    entry: { action: 'abandon' },
    request: () => ({
      command: ['workflows', 'abandon', 'file', 'second'],
      parameters: { name: 'file', id: 'second' },
    }),
  },
  {
    operation: 'deadLetters.redrive',
    entry: { kind: 'dead-letter', subject: EDGE, action: 'redrive', count: 2 },
    async request(office) {
      await waitForDeadLetters(office)
      return {
        command: ['dead-letters', 'redrive', '--subscription', EDGE, '--yes'],
        parameters: { edge: EDGE },
      }
    },
  },
  {
    operation: 'deadLetters.skip',
    entry: { kind: 'dead-letter', action: 'skip', count: 1 },
    async request(office) {
      const id = await waitForDeadLetters(office)
      return { command: ['dead-letters', 'skip', id, '--yes'], parameters: { id } }
    },
  },
  {
    operation: 'deadLetters.purge',
    entry: { kind: 'dead-letter', subject: 'desk>gone', action: 'purge', count: 1 },
    async arrange(databases) {
      await databases.onEachShard(`update hf.waiting_event set name = 'desk>gone'`)
      await databases.onEachShard(
        `insert into hf.subscription (edge, event, declared_at) values ('desk>gone', 'desk.opened', now() - interval '1 hour')`,
      )
    },
    request: () => ({
      command: ['dead-letters', 'purge', 'desk>gone', '--yes'],
      parameters: { edge: 'desk>gone' },
    }),
  },
  ...(['backfill', 'trigger'] as const).flatMap((verb) => [
    onSchedule('of a job', verb),
    onSchedule('declared', verb),
  ]),
  {
    operation: 'reconciliations.compare',
    entry: { kind: 'reconciliation', subject: 'sales', action: 'compare' },
    request: () => ({ command: ['reconcile', 'run', 'sales'], parameters: { name: 'sales' } }),
  },
  {
    operation: 'projections.retry',
    entry: { kind: 'projection', subject: 'totals@1', action: 'retry' },
    arrange: (databases) =>
      databases.onEachShard(
        `update hf.projection set attempts = 1, retry_at = now() + interval '1 hour'`,
      ),
    request: onProjection('totals', 'retry'),
  },
  {
    operation: 'projections.rebuild',
    entry: { kind: 'projection', subject: 'totals@1', action: 'rebuild' },
    request: onProjection('totals', 'rebuild', '--yes'),
  },
  {
    operation: 'projections.forget',
    entry: { kind: 'projection', subject: 'old@1', action: 'forget' },
    arrange: (databases) =>
      databases.onEachShard(
        `insert into hf.projection (name, version, streams, tables, is_inline, state) values ('old', 1, '{}', '{}', false, 'live')`,
      ),
    request: onProjection('old', 'forget', '--yes'),
  },
  {
    operation: 'shards.reserve',
    entry: { kind: 'bucket', subject: '1', action: 'isolate on b' },
    request: () => ({
      command: ['shards', 'isolate', keyIn(1), '--to', 'b'],
      parameters: { key: keyIn(1), shard: 'b' },
    }),
  },
  {
    operation: 'shards.reserve',
    entry: { kind: 'bucket', subject: '1', action: 'release' },
    request: () => ({
      command: ['shards', 'isolate', keyIn(1), '--release'],
      parameters: { key: keyIn(1) },
    }),
  },
  {
    operation: 'shards.start',
    entry: { kind: 'shard', subject: 'b' },
    request: () => ({
      command: ['shards', 'move', '0', '--to', 'b', '--method', 'held', '--max-pause', '60s'],
      parameters: { buckets: '0', to: 'b', method: 'held', maxPauseMs: 60_000 },
    }),
  },
  {
    operation: 'shards.revert',
    entry: { kind: 'shard', subject: 'a' },
    async request(office) {
      const id = await latestMove(office)
      return { command: ['shards', 'revert', id], parameters: { id } }
    },
  },
  {
    operation: 'shards.resume',
    entry: { kind: 'shard', subject: 'b' },
    arrange: (databases) =>
      databases.mover().start({ buckets: [0], to: 'b', method: 'held', maxPauseMs: 60_000 }),
    async request(office) {
      const id = await latestMove(office)
      return { command: ['shards', 'resume', id], parameters: { id } }
    },
  },
]

/** Makes a change with `apply`, and asserts that the audit log gains exactly its entry. */
export async function assertAuditedOnce(
  office: Office,
  change: Change,
  {
    actor,
    apply,
  }: {
    readonly actor: string
    readonly apply: (request: Request, reason: string) => Promise<unknown>
  },
): Promise<void> {
  const request = await change.request(office)
  const before = new Set((await office.admin('audit.list')).map(({ id }) => id))
  const reason = `testing ${change.operation}`

  await apply(request, reason)
  await waitForBackgroundWork(office)

  const entries = await office.admin('audit.list')
  assert.equal(entries.length, before.size + 1)
  assert.partialDeepStrictEqual(
    entries.find(({ id }) => !before.has(id)),
    { ...change.entry, actor, reason },
  )
}

/** Returns an `apply` that runs the command as `ann`. */
export function byCommand(office: Office): (request: Request, reason: string) => Promise<void> {
  return async ({ command }, reason) => {
    const { code, out, errors } = await office.cli(...command, '--by=ann', `--reason=${reason}`)
    assert.equal(code, 0, out + errors)
  }
}
