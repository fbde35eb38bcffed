/**
 * Reads the requests, overlaps and failed calls from the traces of real processes.
 *
 * A trace shows that a call got no response, but not why. Unless the call was never sent, it is
 * reproduced as a lost response, which is the case that can repeat an effect.
 */
import { HoldfastError } from 'holdfast/internal'
import { asObject } from '../../codegen/index.ts'
import { asArray, readOtlp, type Span } from '../../map/index.ts'
import { parseBody } from './reply.ts'
import { type Endpoint, withoutParameters } from './step.ts'

/** One failed attempt of a call. */
export interface TracedFault {
  readonly kind: 'response-loss' | 'connection-refused'
  /** The operation, or only the service if the trace does not name one. */
  readonly callee: string
}

/** A request that entered the system. */
export interface TracedRequest {
  readonly endpoint: Endpoint
  /** Only the traces of `holdfast dev` have it. */
  readonly input: unknown
  readonly overlapsPrevious: boolean
  readonly faults: readonly TracedFault[]
}

/** What a file of traces describes, and the parts of it that cannot be reproduced. */
export interface TracedWorkload {
  readonly requests: readonly TracedRequest[]
  readonly notes: readonly string[]
}

type TracedSpan = Span & { readonly input?: unknown }

const SPANS_MAX = 5_000
const REQUESTS_MAX = 20

/**
 * Reads OTLP JSON, or a trace that the console has saved.
 *
 * @throws HF_TRACES_INVALID (effect none) if the file is invalid, too large, or about another system.
 */
export function parseTraces(
  text: string,
  file: string,
  endpoints: readonly Endpoint[],
): TracedWorkload {
  const { spans, invalidSpans } = readConsoleTrace(text) ?? readOtlp(text, file)
  if (spans.length > SPANS_MAX) throw invalid(file, `has more than ${SPANS_MAX} spans`)
  const notes = invalidSpans === 0 ? [] : [`${invalidSpans} spans, which are invalid`]
  const byId = new Map(spans.map((span) => [span.id, span]))
  const sorted = spans.toSorted((one, other) => one.startMs - other.startMs)
  const requests: (TracedRequest & { readonly root: TracedSpan })[] = []
  for (const [root, own] of Map.groupBy(sorted, (span) => findRequest(span, byId))) {
    const endpoint = root && findEndpoint(root, endpoints)
    if (root === undefined || endpoint === undefined) {
      notes.push(
        root
          ? `${root.name}, which is not a known operation`
          : `${own.length} spans that belong to no request`,
      )
      continue
    }
    const faults = listFaults(own)
    notes.push(
      ...listUnexplained(own).map(({ name, service }) => `the failure of ${name} in ${service}`),
    )
    if (root.input === undefined)
      notes.push(`the input of ${endpoint.name}, which was generated instead`)
    const last = requests.at(-1)
    if (last !== undefined && isRetry(root, last.root, byId)) {
      const lost = { kind: 'response-loss', callee: endpoint.name } as const
      requests.splice(-1, 1, { ...last, root, faults: [...last.faults, lost, ...faults] })
    } else {
      const overlapsPrevious = requests.some((each) => each.root.endMs > root.startMs)
      requests.push({ root, endpoint, input: root.input, overlapsPrevious, faults })
    }
  }
  if (requests.length === 0 || requests.length > REQUESTS_MAX)
    throw invalid(
      file,
      `must have 1 to ${REQUESTS_MAX} requests to this system, but has ${requests.length}`,
    )
  return { requests, notes }
}

function invalid(file: string, problem: string): HoldfastError {
  return new HoldfastError('HF_TRACES_INVALID', {
    detail: `${file} ${problem}`,
    fix: 'Export only the traces of the incident. A program needs an `openapi` document with their routes.',
  })
}

function readConsoleTrace(
  text: string,
): { readonly spans: readonly TracedSpan[]; readonly invalidSpans: number } | undefined {
  const { spans: all, values } = asObject(parseBody(text))
  if (all === undefined) return undefined
  const spans = asArray(all)
    .map(asObject)
    .map(({ spanId, parentSpanId, startAtMs, durationMs, kind, ...span }): TracedSpan => ({
      id: String(spanId),
      traceId: String(span['traceId']),
      parent: typeof parentSpanId === 'string' ? parentSpanId : undefined,
      links: [],
      service: String(span['service']),
      name: String(span['name']),
      kind: kind === 'server' || kind === 'client' ? kind : 'internal',
      startMs: Number(startAtMs),
      endMs: Number(startAtMs) + Number(durationMs),
      isFailed: span['status'] === 'error',
      attributes: new Map(
        Object.entries(asObject(span['attributes'])).map(([name, value]) => [name, String(value)]),
      ),
      input: asObject(asObject(values)[String(spanId)])['input'],
    }))
    .filter(({ startMs, endMs }) => endMs >= startMs)
  return { spans, invalidSpans: asArray(all).length - spans.length }
}

/** Returns the outermost server span that led to a span. */
function findRequest(
  span: TracedSpan,
  byId: ReadonlyMap<string, TracedSpan>,
): TracedSpan | undefined {
  const ancestors = new Set([span])
  for (const { parent, links } of ancestors)
    ancestors.add(byId.get(parent ?? links[0] ?? '') ?? span)
  return [...ancestors].findLast(({ kind }) => kind === 'server')
}

function findEndpoint({ attributes }: Span, endpoints: readonly Endpoint[]): Endpoint | undefined {
  const method = attributes.get('http.request.method') ?? attributes.get('http.method')
  const route = withoutParameters(`${method} ${attributes.get('http.route')}`)
  return (
    endpoints.find(({ name }) => name === attributes.get('holdfast.operation')) ??
    endpoints.find((each) => withoutParameters(each.route) === route)
  )
}

/** True if the client sent the previous request again, after an error or without a response. */
function isRetry(span: Span, previous: Span, byId: ReadonlyMap<string, Span>): boolean {
  if (span.name !== previous.name || span.traceId !== previous.traceId) return false
  return previous.isFailed || byId.get(previous.parent ?? '')?.isFailed === true
}

function calleeOf({ kind, attributes }: Span): string | undefined {
  if (kind !== 'client' || attributes.has('db.system.name') || attributes.has('db.system'))
    return undefined
  const [callee] = ['rpc.method', 'service.peer.name', 'peer.service', 'server.address'].flatMap(
    (name) => attributes.get(name) ?? [],
  )
  return callee?.toString().replace('/', '.')
}

function listFaults(spans: readonly Span[]): readonly TracedFault[] {
  return spans.flatMap((span) => {
    const callee = calleeOf(span)
    if (!span.isFailed || callee === undefined) return []
    const { attributes } = span
    const hadNoEffect =
      attributes.get('holdfast.outcome') === 'failed' ||
      attributes.get('error.type') === 'ECONNREFUSED'
    // The failure of a call further down explains this one, and will cause it again.
    if (spans.some((each) => each.parent === span.id && hasFailedCall(each, spans))) return []
    return [{ kind: hadNoEffect ? 'connection-refused' : 'response-loss', callee } as const]
  })
}

function hasFailedCall(server: Span, spans: readonly Span[]): boolean {
  return (
    server.isFailed &&
    spans.some(
      (each) => each.service === server.service && each.isFailed && calleeOf(each) !== undefined,
    )
  )
}

/** Lists the failures that did not come from a call, such as those of statements. */
function listUnexplained(spans: readonly Span[]): readonly Span[] {
  const failed = spans.filter(({ isFailed }) => isFailed)
  return failed.filter(
    (span) => calleeOf(span) === undefined && !failed.some(({ parent }) => parent === span.id),
  )
}
