/**
 * The client for programs that are not Holdfast services.
 */
import { HoldfastError } from '../core/base/errors/error.ts'
import type { Network } from '../core/base/world/world.ts'
import { assertKnownOptions, invalidDeclaration } from '../core/model/options.ts'
import { type ClientOptions as CallerOptions, createClient as createCall } from './client/client.ts'
import { httpNetwork } from './http/network.ts'
import { nodeWorld } from '../core/base/world/node.ts'
import { applicationTracer } from '../core/telemetry/process/joining-tracer.ts'
import { type MutualTlsOptions, mutualTlsNetwork } from './tls/tls-network.ts'
import type { Call } from './model/call.ts'

/** The options of `createClient`. */
export interface ClientOptions extends Omit<CallerOptions, 'world' | 'resolve' | 'unreachable'> {
  /** The origin of each callee by its name, such as `http://payments:8080`, or the origins of its instances. */
  readonly urls: Readonly<Record<string, string | readonly string[]>>
  /**
   * The certificate with which the client proves its `name` to services. The first call reads the files. While they are
   * invalid, calls fail without being sent.
   *
   * @defaultValue no mutual TLS
   */
  readonly tls?: Omit<MutualTlsOptions, 'name'>
}

/** A `call` function that has its own connections. */
export type Client = Call & {
  /** Closes the connections, which fails the calls in flight. */
  close(): Promise<void>
}

type ClosableNetwork = Network & { close(): Promise<void> }

/**
 * Creates a client for a program that is not a Holdfast service. Services accept its calls only if
 * the system declares it under `name`, with `client`. A call has a principal only if it passes one,
 * even if it is made inside a handler.
 *
 * If the application has an OpenTelemetry SDK, each call is a child of its active span.
 *
 * @throws HF_DECLARATION_INVALID if an option is invalid. A call to a callee that is not in `urls` fails with
 *   HF_CONFIG_INVALID (effect none).
 * @example
 * const call = createClient({ name: 'support', urls: { payments: 'http://payments:8080' } })
 * const receipt = await call(pay.authorize, { orderId: 'o1', cents: 500 })
 */
export function createClient(options: ClientOptions): Client {
  const where = 'createClient'
  assertKnownOptions(where, options, [
    'urls',
    'tls',
    'name',
    'external',
    'credentials',
    'onTelemetry',
  ])
  const { urls, tls, ...caller } = options
  if (typeof urls !== 'object' || urls === null)
    throw invalidDeclaration(
      where,
      "urls must be an object, such as { payments: 'http://payments:8080' }",
    )
  const origins = new Map(Object.entries(urls))
  for (const [target, given] of origins) {
    const all = [given].flat()
    if (all.length === 0 || !all.every((each) => /^https?:\/\//.test(each) && URL.canParse(each)))
      throw invalidDeclaration(
        where,
        `urls.${target} must be an HTTP or HTTPS URL, or a list of them`,
      )
  }
  const resolve = (target: string): string | readonly string[] => {
    const found = origins.get(target)
    if (found !== undefined) return found
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the client has no URL for '${target}'`,
      fix: 'Add it to the `urls` of `createClient`.',
    })
  }
  const network = tls === undefined ? httpNetwork() : openOnFirstUse(tls, caller.name)
  const tracer = applicationTracer(caller.name ?? 'anonymous')
  const call = createCall({ ...caller, world: nodeWorld(network), resolve }, tracer)
  return Object.assign(call, { close: async () => network.close() })
}

/** Returns a network with mutual TLS. If its files cannot be read, the next request reads them again. */
function openOnFirstUse(
  tls: Omit<MutualTlsOptions, 'name'>,
  name: string | undefined,
): ClosableNetwork {
  if (name === undefined)
    throw invalidDeclaration(
      'createClient',
      'tls requires the `name` that the certificate identifies',
    )
  let opening: Promise<ClosableNetwork> | undefined
  const open = async (): Promise<ClosableNetwork> =>
    (opening ??= mutualTlsNetwork({ ...tls, name }).catch((error: unknown) => {
      opening = undefined
      throw error
    }))
  return {
    send: async (origin, request) => (await open()).send(origin, request),
    listen: async (address, handler) => (await open()).listen(address, handler),
    close: async () => (await opening?.catch(() => undefined))?.close(),
  }
}
