/**
 * The console's routes for dead letters.
 */
import { plural } from '../../core/base/errors/plural.ts'
import { withoutLogHint } from '../../core/events/dead-letters.ts'
import type { WorkResults } from '../../core/worker/operations.ts'
import type {
  DeadLetterRoutes,
  DeadLetterGroup,
  DeadLetterPreview,
  DeadLetterSelection,
} from '../api/dead-letters.ts'
import { gather, type RouteContext } from '../context.ts'
import { keepCode } from '../redaction.ts'
import { RequestError } from '../request-error.ts'
import { change, GATHERED, type Handlers } from '../route.ts'

const SELECTION = ['service', 'edge', 'event', 'id']

/** The handlers by route. */
export const DEAD_LETTER_ROUTES: Handlers<DeadLetterRoutes> = {
  'GET /api/dead-letters': {
    permission: 'view',
    parameters: [],
    withoutPayloads: {
      ...GATHERED,
      groups: {
        service: 'show',
        edge: 'show',
        event: 'show',
        oldestId: 'show',
        cause: 'hide',
        title: 'hide',
        rootCause: 'hide',
      },
    },
    run: listDeadLetters,
  },
  'GET /api/dead-letters/preview': {
    permission: 'view',
    parameters: SELECTION,
    payloadParameters: ['cause'],
    withoutPayloads: {
      letters: {
        edge: 'show',
        event: 'show',
        id: 'show',
        emittedAt: 'show',
        traceId: 'show',
        key: 'hide',
        account: 'hide',
        lastError: keepCode,
        payload: 'hide',
        history: 'hide',
        rootCause: 'hide',
      },
    },
    run: async (context, given) => {
      const selection = { ...given.all(), service: given.text('service'), edge: given.text('edge') }
      return previewDeadLetters(context, selection)
    },
  },
  'POST /api/dead-letters/redrive': {
    permission: 'change',
    parameters: [...SELECTION, 'reason'],
    payloadParameters: ['cause'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => {
      const counts = await change(context, given, 'deadLetters.redrive')
      const count = counts.reduce((sum, each) => sum + each, 0)
      return { message: `Redrove ${plural(count, 'event')}.` }
    },
  },
  'POST /api/dead-letters/skip': {
    permission: 'change',
    parameters: ['service', 'edge', 'id', 'reason'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => {
      if (given.text('reason').trim() === '')
        throw new RequestError(400, 'Give the reason why the event is not needed.')
      if ((await change(context, given, 'deadLetters.skip')).some((count) => count > 0))
        return { message: 'Skipped the event. It will not be delivered.' }
      throw new RequestError(
        409,
        'The event is not failing, or is being delivered. Nothing was changed.',
      )
    },
  },
}

/** Each of these groups costs a request to an instance. */
const EXPLAINED_GROUPS_MAX = 20

/** Returns the dead letters of all services by cause, most frequent first. */
async function listDeadLetters(
  context: RouteContext,
): Promise<DeadLetterRoutes['GET /api/dead-letters']['response']> {
  const { application, hasDeclarations, read, observed, user } = context
  // With a broker, the consumer stores the dead letters.
  const services = application.works.filter(
    ({ name, eventEdges }) =>
      !hasDeclarations ||
      eventEdges.some(({ source, target }) => name === source || name === target),
  )
  const { items, unavailable } = await gather(services, async (service) =>
    mergeCauses(await read(service, 'deadLetters.causes'), user.canReadPayloads).map((cause) => ({
      service,
      ...cause,
    })),
  )
  const groups = items
    .toSorted((one, other) => other.count - one.count)
    .map(async (group, index): Promise<DeadLetterGroup> => {
      const title = withoutLogHint(group.cause)
      const isExplained =
        observed !== undefined && index < EXPLAINED_GROUPS_MAX && title !== group.cause
      const oldest = { service: group.service, edge: group.edge, id: group.oldestId }
      const rootCause = isExplained ? await readRootCause(context, oldest) : null
      return { ...group, title, rootCause }
    })
  const explained = await Promise.all(groups)
  const counts = await gather(services, (service) => read(service, 'deadLetters.count'))
  return {
    groups: explained,
    hasLargeBacklog: counts.items.some((each) => each.hasLargeBacklog),
    unavailable,
  }
}

type Causes = WorkResults['deadLetters.causes']

/** Adds up the causes that several shards have in common. A user who cannot select by cause gets one group. */
function mergeCauses(causes: Causes, isByCause: boolean): Causes {
  const groups = Map.groupBy(
    causes,
    ({ edge, event, cause }) => `${edge} ${event} ${isByCause ? cause : ''}`,
  )
  return [...groups.values()].map((group) =>
    group.reduce((a, b) => ({
      ...(a.oldestMs >= b.oldestMs ? a : b),
      count: a.count + b.count,
      dead: a.dead + b.dead,
      keys: a.keys + b.keys,
    })),
  )
}

async function readRootCause(
  context: RouteContext,
  letter: DeadLetterSelection,
): Promise<string | null> {
  try {
    return (await previewDeadLetters(context, letter)).letters[0]?.rootCause ?? null
  } catch (error) {
    // The group is still worth showing.
    if (error instanceof RequestError) return null
    throw error
  }
}

/** Returns what a redrive of the selection would deliver again. */
async function previewDeadLetters(
  { read, observed }: RouteContext,
  selection: { readonly service: string },
): Promise<DeadLetterPreview> {
  const { count, letters } = await read(selection.service, 'deadLetters.preview', selection)
  return {
    count,
    letters: letters.map(({ traceparent, history, ...letter }) => {
      const traceId = /^\w\w-(\w{32})-/.exec(traceparent)?.[1] ?? null
      const subscription = `${letter.edge.split('>')[1]}<${letter.event}`
      const rootCause =
        traceId === null
          ? null
          : (observed?.findEventRootCause({ traceId, subscription, id: letter.id }) ?? null)
      return {
        ...letter,
        lastError: withoutLogHint(letter.lastError),
        history: history.map((each) =>
          Object.assign(each, { message: withoutLogHint(each.message) }),
        ),
        traceId,
        rootCause,
      }
    }),
  }
}
