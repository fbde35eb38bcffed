/**
 * Describes the calls to vendors, over the network or through a replaced dependency, and derives their effects.
 */
import { inspect } from 'node:util'
import { replace, type Replacement } from 'holdfast'
import type { OutgoingRequest } from 'holdfast/internal'
import { isObject } from '../../../map/index.ts'
import { formatNormalized, normalize } from '../../checks/data/compare.ts'
import { toWords } from '../../checks/data/names.ts'
import { fieldOf, listLeaves, mapLeaves } from './json-leaves.ts'
import { parseBody } from './reply.ts'
import type { Place } from './place.ts'

/** What a call asks for. */
export interface VendorRequest {
  /** Its host, or the name of its stub or dependency. */
  readonly vendor: string
  /** Such as `api.stripe.com POST /v1/charges`, or `mailer.send`. */
  readonly name: string
  /** `put` and `delete` set the state of `resource`, however often they are sent. */
  readonly kind: 'query' | 'command' | 'put' | 'delete'
  readonly resource: string
  /** The parsed body, or the list of arguments. */
  readonly input: unknown
  readonly key: string | undefined
}

/** A call that a vendor has handled. */
export interface VendorCall extends VendorRequest {
  readonly place: Place
  /** The parsed body of the response, or the returned value. */
  readonly output: unknown
  /** False if it was refused, or has left the vendor's state unchanged. */
  readonly isAccepted: boolean
}

const KEY_HEADER = /idempoten|^paypal-request-id$/
const KEY_NAME = /^_?key$|idempoten|dedup/
/** Holdfast derives the keys of steps and events as UUIDs of version 8, which nothing else generates. */
const DERIVED_KEY = /[\da-f]{8}-[\da-f]{4}-8[\da-f]{3}-8[\da-f]{3}-[\da-f]{12}/

const KINDS: readonly (readonly [RegExp, VendorRequest['kind']])[] = [
  [
    /^(?:get|head|options|list|find|fetch|retrieve|read|load|search|lookup|check|is|has)(?:_|$)/,
    'query',
  ],
  [/^(?:put|set|upload|upsert)(?:_|$)/, 'put'],
  [/^(?:delete|remove)(?:_|$)/, 'delete'],
]

function kindOf(method: string): VendorRequest['kind'] {
  return KINDS.find(([pattern]) => pattern.test(toWords(method)))?.[1] ?? 'command'
}

/** Removes the query from a path, and replaces each segment that has a digit, except for a version. */
export function toRoute(path: string): string {
  return path.replace(/\?.*/, '').replaceAll(/(?<=\/)(?!v\d\/)[^/\d]*\d[^/]*/g, ':id')
}

/** Parses JSON and forms. Any other body is returned as text. */
export function parseContent(
  body: Uint8Array | undefined,
  headers: Readonly<Record<string, string>>,
): unknown {
  const text = new TextDecoder().decode(body)
  const isForm = headers['content-type']?.includes('x-www-form-urlencoded') === true
  return isForm ? Object.fromEntries(new URLSearchParams(text)) : parseBody(text)
}

/** Returns the idempotency key in the headers of a request. */
export function findHeaderKey({ withheldHeaders, headers }: OutgoingRequest): string | undefined {
  return Object.entries({ ...withheldHeaders, ...headers }).find(([name]) =>
    KEY_HEADER.test(name),
  )?.[1]
}

/** Describes a request on the network. */
export function describeHttpCall(vendor: string, request: OutgoingRequest): VendorRequest {
  const { method, path, body } = request
  const headers = { ...request.withheldHeaders, ...request.headers }
  const input = parseContent(body, headers)
  const [, field] = listLeaves(input).find(([at]) => /idempoten|dedup/i.test(fieldOf(at))) ?? []
  const name = `${vendor} ${method} ${toRoute(path)}`
  return {
    vendor,
    name,
    // A process that has restarted asks for a new access token.
    kind: isObject(input) && 'grant_type' in input ? 'query' : kindOf(method),

    resource: path,
    input,
    key: findHeaderKey(request) ?? field?.toString(),
  }
}

/**
 * Returns the key by which a call has one effect. A POST to `/subscriptions/sub_1` that is answered with the object
 * `sub_1` only updates that object, so an equal call changes nothing more, whatever its idempotency key.
 */
function findEffectKey({ resource, input, key, output }: VendorCall): string | undefined {
  const id = isObject(output) ? output['id'] : undefined
  const isUpdate = typeof id === 'string' && resource.endsWith(`/${id}`)
  return isUpdate ? `${resource} ${JSON.stringify(input)}` : key
}

/** A call of a method of a replaced dependency. `path` starts with the name of the dependency. */
export interface MethodCall {
  readonly path: readonly string[]
  readonly source: string
  readonly args: readonly unknown[]
}

/** Its key is an argument that is named like one, or that contains a key from Holdfast, such as one of `jobIds`. */
export function describeMethodCall(
  { path, source, args }: MethodCall,
  jobIds: readonly string[],
): VendorRequest {
  const input = args.map((each) => toJson(each))
  const parameters = /\(([^(){}]*)/.exec(source)?.[1]?.split(',') ?? []
  const kind = kindOf(path.at(-1) ?? '')
  const [, key] =
    listLeaves(input).find(
      ([at, value]) =>
        KEY_NAME.test(toWords(fieldOf(at) || (parameters[Number(at[0])] ?? '').trim())) ||
        DERIVED_KEY.test(String(value)) ||
        jobIds.some((id) => String(value).includes(id)),
    ) ?? []
  return {
    vendor: path[0] ?? '',
    name: path.join('.'),
    kind,
    resource: kind === 'command' ? '' : JSON.stringify(input[0] ?? null),
    input,
    key: kind === 'command' ? key?.toString() : undefined,
  }
}

const DEPTH_MAX = 8

/** Copies the data in a value. Streams, signals and other objects with methods are reduced to their type. */
export function toJson(value: unknown, depth = 0): unknown {
  if (typeof value === 'bigint') return String(value)
  if (Object(value) !== value) return value
  if (depth === DEPTH_MAX || typeof value === 'function') return inspect(value, { depth: -1 })
  if (Array.isArray(value)) return value.map((each) => toJson(each, depth + 1))
  if (ArrayBuffer.isView(value)) return `${value.byteLength} bytes`
  const object = Object(value)
  if (typeof object.toJSON === 'function') return object.toJSON()
  if (Symbol.asyncIterator in object || object instanceof EventTarget)
    return object.constructor.name
  return Object.fromEntries(
    Object.entries(object).map(([name, each]) => [name, toJson(each, depth + 1)]),
  )
}

type Intercept = (call: MethodCall, proceed: () => unknown) => unknown

/** Returns a replacement whose methods, also nested ones, are called through `intercept`. */
export function watchReplacement(replacement: Replacement, intercept: Intercept): Replacement {
  const declared = replacement['~replacement']
  const watch = (value: unknown, path: readonly string[], owner?: object): unknown => {
    if (typeof value !== 'function' && !isObject(value)) return value
    return new Proxy(value, {
      get(target, name): unknown {
        const member: unknown = Reflect.get(target, name)
        // A proxy must return the properties of a frozen object unchanged.
        const isFixed = Object.getOwnPropertyDescriptor(target, name)?.configurable === false
        return typeof name === 'symbol' || isFixed ? member : watch(member, [...path, name], target)
      },
      apply: (target, _, args: unknown[]) =>
        intercept({ path, source: Function.prototype.toString.call(target), args }, () =>
          Reflect.apply(Object(target), owner, args),
        ),
    })
  }
  return replace(
    declared,
    async (context) => watch(await declared.create(context), [declared.name]),
    {
      // The proxy has the type of the instance.
      close: (instance) => declared.close?.(instance as never),
    },
  )
}

/** Returns the calls whose effects remain at the vendors. */
export function listEffects(calls: readonly VendorCall[]): readonly VendorCall[] {
  const effects = new Map<unknown, VendorCall>()
  for (const call of calls.filter(({ kind, isAccepted }) => isAccepted && kind !== 'query')) {
    const resource = `${call.vendor} ${call.resource}`
    const key = findEffectKey(call)
    const identity = key === undefined ? call : `${call.name} ${key}`
    if (call.kind !== 'command') effects.set(resource, call)
    else if (!effects.has(identity)) effects.set(identity, call)
  }
  // A repeated upload under a new random name leaves only a file to which nothing refers.
  const alike = Map.groupBy(effects.values(), (each) =>
    isUpload(each) || each.kind === 'delete'
      ? `${each.name} ${formatNormalized(toRow(each))}`
      : each,
  )
  return [...alike.values()].flatMap((each) => each.slice(0, 1))
}

/** True for a PUT whose body is a file. One with JSON or a form can move money, like any other call. */
export function isUpload({ kind, input }: VendorRequest): boolean {
  return kind === 'put' && !isObject(input)
}

/**
 * Lists the calls that have taken effect again, more often than in any of the right results, and that nothing
 * has undone.
 *
 * A request that was sent again can put a new ID into its call, so the calls then count by their names. Otherwise they
 * must be equal, because a failure may rightly add another one, such as a mail about it.
 */
export function listRepeatedCalls(
  actual: readonly VendorCall[],
  references: readonly (readonly VendorCall[])[],
  { wasResent }: { readonly wasResent: boolean },
): readonly VendorCall[] {
  const identify = (call: VendorCall): string =>
    wasResent ? call.name : formatNormalized(toRow(call))
  const effects = listEffects(actual)
  const usual = references.map((calls) => Map.groupBy(listEffects(calls), identify))
  const repeated = [...Map.groupBy(effects, identify)]
    .flatMap(([identity, calls]) =>
      calls.slice(Math.max(1, ...usual.map((each) => each.get(identity)?.length ?? 0))),
    )
    .filter((call) => !isUpload(call) && call.kind !== 'delete')
  // Without a reference, it is not known yet which reversals are usual.
  if (references.length === 0) return repeated
  const explained = new Set([...references.flat(), ...repeated].map(({ name }) => name))
  const reversals = effects.filter((call) => isReversal(call) && !explained.has(call.name))
  return [...Map.groupBy(repeated, ({ vendor }) => vendor)].flatMap(([vendor, calls]) =>
    calls.slice(reversals.filter((each) => each.vendor === vendor).length),
  )
}

/** True for a mail, a notification or a line in a log, which cannot be taken back. */
export function isMessage({ name, input }: VendorRequest): boolean {
  const fields = listLeaves(input).flatMap(([path]) => path)
  const hasText = [/^(?:subject|template|html)$/i, /^(?:to|recipients?)$/i].every((each) =>
    fields.some((field) => each.test(field)),
  )
  return hasText || /mail|sms|message|notif|slack|push|hook|analytic|metric|\blog/i.test(name)
}

/** True for a call that commits the customer to nothing, because it only prepares a payment or stores a file. */
export function isPreparation(call: VendorCall): boolean {
  return (
    isUpload(call) ||
    /[/.](?:session|quote|customer|token)s?(?:\.create)?$/.test(call.name) ||
    listLeaves(call.output).some(([path]) =>
      /^(?:checkout|authorization)_?url$/i.test(fieldOf(path)),
    )
  )
}

/** True for a call that undoes an earlier one. */
export function isReversal({ name, kind }: VendorRequest): boolean {
  return kind === 'delete' || /refund|cancel|void|release|rever[st]|revoke/i.test(name)
}

/** Returns a call as a row that can be compared. It leaves out the key, which may differ between runs. */
export function toRow({ name, resource, input, key }: VendorRequest): Record<string, unknown> {
  const content = mapLeaves(input, (leaf) => (key !== undefined && leaf === key ? '<key>' : leaf))
  const fields = Object(content) === content ? Object(content) : { body: content }
  return { call: name, ...(!name.endsWith(resource) && { resource }), ...fields }
}

/** Finds two different requests with one key, of which a vendor would ignore or reject the second. */
export function findSharedKey(
  calls: readonly VendorCall[],
): readonly [VendorCall, VendorCall] | undefined {
  const firsts = new Map<string, VendorCall>()
  for (const call of calls.filter(({ key, kind }) => key !== undefined && kind === 'command')) {
    const id = `${call.name} ${call.key}`
    const first = firsts.get(id) ?? call
    if (first.isAccepted) firsts.set(id, first)
    // A retry may have a new time in it.
    const format = first.place.request === call.place.request ? formatWithoutTimes : JSON.stringify
    if (format(toRow(first)) !== format(toRow(call))) return [first, call]
  }
  return undefined
}

function formatWithoutTimes(value: unknown): string {
  return JSON.stringify(mapLeaves(value, (leaf) => (normalize(leaf) === '<time>' ? '' : leaf)))
}
