/**
 * The operator actions on dead letters and orphaned events. A read-only token receives no payloads,
 * keys or accounts.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { announce } from '../../db/announcer.ts'
import { OUTBOX_CHANNEL } from '../../events/outbox/writer.ts'
import type { Database } from '../../db/database.ts'
import {
  countDeadLetters,
  type DeadLetter,
  type DeadLetterCount,
  type DeadLetterDetails,
  type DeadLetterFilter,
  type Decision,
  type DecisionRecord,
  type FailureCause,
  getDeadLetterDetails,
  listDeadLetterCauses,
  listDeadLetters,
  listDecisions,
  listRetryCauses,
  previewDeadLetters,
  redrive,
  skip,
} from '../../events/dead-letters.ts'
import {
  findOrphanedEvents,
  type OrphanedEvents,
  purgeAuditStatement,
  purgeOrphanedEvents,
} from './orphaned.ts'
import {
  type ActiveSubscription,
  declaredRoutes,
  readSubscriptions,
  retireSubscriptions,
  subtractRoutes,
} from '../../events/outbox/subscriptions.ts'
import {
  type AdminOperations,
  change,
  onEachDatabase,
  type OperationCall,
  read,
  withoutKey,
} from '../../operate/operation.ts'
import type { Parameters } from '../../operate/parameters.ts'
import { decryptEvent } from '../../encryption/events.ts'
import { explainUnreadable } from '../../encryption/values.ts'

/** The result of each operation. A change returns the number of events for each database. */
export interface DeadLetterResults {
  /** What a redrive would affect. A cause can appear twice for each shard, with dead letters and with other events. */
  'deadLetters.causes': readonly (FailureCause & { readonly dead: number })[]
  /** One for each database. */
  'deadLetters.count': readonly DeadLetterCount[]
  'deadLetters.list': {
    readonly causes: readonly FailureCause[]
    readonly failing: readonly FailureCause[]
    readonly orphaned: readonly OrphanedEvents[]
    readonly abandoned: readonly ActiveSubscription[]
    readonly dead: readonly DeadLetter[]
  }
  'deadLetters.show': readonly DeadLetterDetails[]
  'deadLetters.preview': { readonly count: number; readonly letters: readonly DeadLetterDetails[] }
  'deadLetters.history': readonly DecisionRecord[]
  'deadLetters.previewPurge': {
    readonly orphaned: readonly OrphanedEvents[]
    readonly retired: readonly ActiveSubscription[]
  }
  'deadLetters.redrive': readonly number[]
  'deadLetters.skip': readonly number[]
  'deadLetters.purge': readonly number[]
}

const FILTER = ['edge', 'event', 'cause', 'code', 'id', 'account']

/** The operations by name. */
export const DEAD_LETTER_OPERATIONS: AdminOperations<DeadLetterResults> = {
  'deadLetters.causes': read(FILTER, async (call) => {
    const dead = await collectCauses(call, listDeadLetterCauses)
    const failing = await collectCauses(call, listRetryCauses)
    return [
      ...dead.map((each) => Object.assign(each, { dead: each.count })),
      ...failing.map((each) => Object.assign(each, { dead: 0 })),
    ]
  }),
  'deadLetters.count': read([], (call) => onEachDatabase(call, countDeadLetters)),
  'deadLetters.list': read(FILTER, async (call) => {
    const filter = readFilter(call.parameters)
    const isFiltered = Object.values(filter).some((value) => value !== undefined)
    const dead = await collect(call, (database) => listDeadLetters(database, filter))
    const undeclared = isFiltered ? [] : await findUndeclaredSubscriptions(call)
    return {
      causes: await collectCauses(call, listDeadLetterCauses),
      failing: await collectCauses(call, listRetryCauses),
      orphaned: isFiltered ? [] : await findOrphaned(call),
      abandoned: undeclared.filter(({ isAbandoned }) => isAbandoned),
      dead: call.canReadPayloads ? dead : dead.map(withoutKey).map(withoutAccount),
    }
  }),
  'deadLetters.show': read(['id', 'edge'], async (call) => {
    const [id, edge] = [call.parameters.text('id'), call.parameters.optionalText('edge')]
    return redact(call, await collect(call, (database) => getDeadLetterDetails(database, id, edge)))
  }),
  'deadLetters.preview': read(FILTER, async (call) => {
    const filter = readFilter(call.parameters)
    const found = await onEachDatabase(call, (database) => previewDeadLetters(database, filter))
    const letters = found.flatMap((each) => each.letters)
    const count = found.reduce((sum, each) => sum + each.count, 0)
    return { count, letters: redact(call, letters) }
  }),
  'deadLetters.history': read([], (call) => collect(call, listDecisions)),
  'deadLetters.previewPurge': read(['edge'], async (call) => {
    const edge = call.parameters.text('edge')
    const retired = await findRetirable(call, edge)
    return { orphaned: (await findOrphaned(call)).filter((each) => each.edge === edge), retired }
  }),
  'deadLetters.redrive': change([...FILTER, 'allEdges', 'forceExpired'], async (call) => {
    const { parameters } = call
    const filter = readFilter(parameters)
    // A forgotten parameter must not widen the change.
    const edge = parameters.flag('allEdges') ? filter.edge : parameters.text('edge')
    const forceExpired = parameters.flag('forceExpired') === true
    return decide(call, call.operator.reason ?? '', (database, decision) =>
      redrive(database, { ...filter, edge }, decision, { forceExpired }),
    )
  }),
  // It discards only one event at a time, and needs a reason.
  'deadLetters.skip': change(['id', 'edge'], async (call) => {
    const { parameters } = call
    const letter = { id: parameters.text('id'), edge: parameters.optionalText('edge') }
    return decide(call, parameters.text('reason'), (database, decision) =>
      skip(database, letter, decision),
    )
  }),
  'deadLetters.purge': change(['edge'], async (call) => {
    const { parameters, work, world } = call
    const edge = parameters.text('edge')
    const retired = await findRetirable(call, edge)
    const declared = declaredRoutes(work).flatMap((each) => (each.edge === edge ? each.event : []))
    return decide(call, parameters.text('reason'), async (database, decision) => {
      await retireSubscriptions(database, world, retired, purgeAuditStatement(edge, decision, 0))
      return purgeOrphanedEvents(database, edge, decision, declared)
    })
  }),
}

async function collect<T>(
  call: OperationCall,
  find: (database: Database) => Promise<readonly T[]>,
): Promise<readonly T[]> {
  return (await onEachDatabase(call, find)).flat()
}

async function collectCauses(
  call: OperationCall,
  list: typeof listRetryCauses,
): Promise<readonly FailureCause[]> {
  const causes = await collect(call, (database) => list(database, readFilter(call.parameters)))
  return call.canReadPayloads ? causes : causes.map(withoutAccount)
}

/** A user's ID can be an email address. */
function withoutAccount<T extends { readonly account: string }>(value: T): T {
  return value.account === '' ? value : { ...value, account: '[redacted]' }
}

/** Applies a decision to each database, and wakes the relays. */
async function decide(
  call: OperationCall,
  reason: string,
  apply: (database: Database, decision: Decision) => Promise<number>,
): Promise<readonly number[]> {
  const { actor: by, entryId } = call.operator
  try {
    return await onEachDatabase(call, async (database) => {
      const count = await apply(database, { by, reason, entryId })
      if (count > 0 && call.running === undefined) await announce(database, OUTBOX_CHANNEL, [''])
      return count
    })
  } finally {
    for (const { runtime } of call.running ?? []) runtime.wake()
  }
}

async function findOrphaned(call: OperationCall): Promise<readonly OrphanedEvents[]> {
  return collect(call, (database) => findOrphanedEvents(database, call.work))
}

/** Returns the active subscriptions that the system does not declare. */
async function findUndeclaredSubscriptions(
  call: OperationCall,
): Promise<readonly ActiveSubscription[]> {
  return subtractRoutes(await collect(call, readSubscriptions), declaredRoutes(call.work))
}

/** Returns the undeclared subscriptions on an edge. @throws HF_USAGE if one is still in use. */
async function findRetirable(
  call: OperationCall,
  edge: string,
): Promise<readonly ActiveSubscription[]> {
  const undeclared = (await findUndeclaredSubscriptions(call)).filter((each) => each.edge === edge)
  const inUse = undeclared.find(({ isAbandoned }) => !isAbandoned)
  if (inUse === undefined) return undeclared
  throw new HoldfastError('HF_USAGE', {
    detail: `an instance that declares the subscription to ${inUse.event} on ${edge} was running in the last 30 s`,
    fix: 'Finish the deploy that removes the subscription, wait 30 seconds, and run this again.',
  })
}

function redact(
  { canReadPayloads, keyring }: OperationCall,
  letters: readonly DeadLetterDetails[],
): readonly DeadLetterDetails[] {
  return letters.map(({ version, ...each }) =>
    canReadPayloads
      ? withOwnPayload(keyring, each, version)
      : { ...withoutAccount(withoutKey(each)), payload: null },
  )
}

function withOwnPayload(
  keyring: OperationCall['keyring'],
  letter: DeadLetterDetails,
  version: number | undefined,
): DeadLetterDetails {
  try {
    return { ...letter, payload: decryptEvent(keyring, { ...letter, version }).payload }
  } catch (error) {
    return { ...letter, payload: explainUnreadable(error) }
  }
}

function readFilter(parameters: Parameters): DeadLetterFilter {
  return {
    edge: parameters.optionalText('edge'),
    event: parameters.optionalText('event'),
    cause: parameters.optionalText('cause'),
    code: parameters.optionalText('code'),
    id: parameters.optionalText('id'),
    account: parameters.optionalText('account'),
  }
}
