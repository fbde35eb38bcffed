/**
 * Refuses a release of a worker that has renamed a subscriber. During its deploy and after a rollback, both names would
 * handle the same events.
 *
 * A new name beside an undeclared one can also be a second program, and programs have no names. So each worker records
 * what it declares, and a release is refused only if that record shows that it is the same program.
 *
 * The records are rows of `hf.lease` that are never held. Version 0.4 neither reads nor writes them.
 *
 * Invariants:
 *   subscribers-keep-their-names: A worker does not activate a subscription while an earlier release of its program has
 *     an active one to the same event that it has dropped.
 */
import { hash } from 'node:crypto'
import { HoldfastError } from '../base/errors/error.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { Work } from '../runtime/work.ts'
import { type Route, subtractRoutes } from './outbox/subscriptions.ts'

/** A subscription of a worker. `handler` is a hash of its text. */
interface HandledRoute extends Route {
  readonly handler: string
}

/** What a worker declares. */
interface Program {
  readonly jobs: readonly string[]
  readonly routes: readonly HandledRoute[]
}

/** An active subscription, and the last worker that has started with it. */
interface RecordedRoute extends Route {
  readonly program: Program | null
}

const RECORD_NAME = `'subscription:' || edge || ' ' || event`

/** Selects the `RecordedRoute`s for the event types $1. */
const SELECT_RECORDED = `
  select edge, event, holder::json as program
  from hf.subscription
    left join hf.lease on name = ${RECORD_NAME}
  where event = any($1::text[])`

/** Stores the `Program` $1 for each of its routes. */
const RECORD = `
  insert into hf.lease (name, token, holder, expires_at)
  select ${RECORD_NAME}, 0, $1::text, '-infinity'
  from json_to_recordset($1::text::json->'routes') as given(edge text, event text)
  -- Processes that start together lock the rows in the same order.
  order by 1
  on conflict (name) do update
  set holder = excluded.holder`

/**
 * Checks and records the subscriptions of a worker, before they are activated. An embedded database needs no check,
 * because it retires the old name at once.
 *
 * @throws HF_DECLARATION_INVALID (subscribers-keep-their-names)
 */
export async function admitSubscribers({ work, database }: Runtime): Promise<void> {
  if (work.name !== WORKER || work.subscriptions.length === 0 || database.exclusive) return
  const own = describeProgram(work)
  const events = own.routes.map(({ event }) => event)
  const { rows: active } = await database.query<RecordedRoute>(SELECT_RECORDED, [events])
  for (const added of subtractRoutes(own.routes, active))
    for (const dropped of subtractRoutes(active, own.routes))
      if (dropped.event === added.event && isSameProgram(own, added, dropped))
        throw renamedError(dropped, added)
  const text = JSON.stringify(own)
  const recorded = active.filter(({ program }) => JSON.stringify(program) === text)
  if (subtractRoutes(own.routes, recorded).length > 0) await database.query(RECORD, [text])
}

function describeProgram({ jobs, subscriptions }: Work): Program {
  return {
    jobs: jobs.map(({ name }) => name),
    routes: subscriptions.map(({ event, subscriber, handler }) => ({
      edge: `${event.contract}>${subscriber}`,
      event: `${event.contract}.${event.name}`,
      handler: hash('sha256', `${String(handler.prepare)} ${String(handler.run)}`, 'base64url'),
    })),
  }
}

/**
 * Workers that share a subscription are releases of one program. Different programs can share a job, or get their
 * handlers from one helper, so neither of those is enough by itself.
 */
function isSameProgram(own: Program, added: HandledRoute, dropped: RecordedRoute): boolean {
  const { program: other, edge, event } = dropped
  if (other === null) return false
  if (subtractRoutes(other.routes, own.routes).length < other.routes.length) return true
  const before = other.routes.find((each) => each.edge === edge && each.event === event)
  return before?.handler === added.handler && own.jobs.some((name) => other.jobs.includes(name))
}

function renamedError(dropped: Route, added: Route): HoldfastError {
  const [before, after] = [dropped, added].map(({ edge }) => edge.split('>')[1])
  return new HoldfastError('HF_DECLARATION_INVALID', {
    detail:
      `this release replaces the subscriber '${before}' of '${added.event}' with '${after}', ` +
      'so both would handle the same events',
    fix:
      `Keep \`subscriber: '${before}'\`. If '${after}' does other work, first deploy a release with neither, ` +
      `and run \`holdfast dead-letters purge '${dropped.edge}'\`.`,
  })
}
