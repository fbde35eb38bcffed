/**
 * A client for the JSON gateway of etcd 3.4 and later, which tries each endpoint in turn.
 *
 * It uses the gateway instead of a gRPC library so that its requests go through `World`. A request
 * that fails may still have taken effect, and is sent again to the next endpoint.
 */
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type { World } from '../../../core/base/world/world.ts'
import { withDeadline } from '../../../core/base/world/wait.ts'

const RESPONSE_BYTES_MAX = 65_536

/** Reads a nested field of a response. The gateway omits fields that are 0, false or empty. */
export function fieldOf(json: unknown, ...path: readonly (string | number)[]): unknown {
  return path.reduce((value: unknown, key): unknown => Reflect.get(Object(value), key), json)
}

/** Sends requests to one etcd cluster. */
export class EtcdClient {
  readonly #world: Pick<World, 'timers' | 'network'>
  readonly #timeoutMs: number
  /** The endpoint that responded last comes first. */
  #endpoints: readonly URL[]
  #authToken: string | undefined

  /** `timeoutMs` applies to each request to one endpoint. */
  constructor(
    world: Pick<World, 'timers' | 'network'>,
    endpoints: readonly string[],
    timeoutMs: number,
  ) {
    this.#world = world
    this.#endpoints = endpoints.map((each) => new URL(each))
    this.#timeoutMs = timeoutMs
  }

  /**
   * Calls a method such as `kv/txn`, and returns the parsed response.
   *
   * @throws HF_LEASE_STORE_UNAVAILABLE (effect unknown) if every endpoint fails.
   */
  async call(method: string, body: object): Promise<unknown> {
    const endpoints = this.#endpoints
    const failures: string[] = []
    for (const [index, endpoint] of endpoints.entries()) {
      try {
        await this.#authenticate(endpoint)
        const response = await this.#post(endpoint, method, body)
        this.#endpoints = [...endpoints.slice(index), ...endpoints.slice(0, index)]
        return response
      } catch (error) {
        // The token may have expired, or may be unknown to a member that has restarted.
        this.#authToken = undefined
        failures.push(`${endpoint.host}: ${isHoldfastError(error) ? error.detail : 'not JSON'}`)
      }
    }
    throw unavailableError(`etcd ${method} failed. ${failures.join('; ')}`)
  }

  async #authenticate(endpoint: URL): Promise<void> {
    if (endpoint.username === '' || this.#authToken !== undefined) return
    const response = await this.#post(endpoint, 'auth/authenticate', {
      name: decodeURIComponent(endpoint.username),
      password: decodeURIComponent(endpoint.password),
    })
    this.#authToken = String(fieldOf(response, 'token'))
  }

  async #post({ origin }: URL, method: string, body: object): Promise<unknown> {
    const timed = withDeadline(this.#world.timers, this.#timeoutMs, () =>
      unavailableError(`no response within ${Math.ceil(this.#timeoutMs)} ms`),
    )
    try {
      const response = await this.#world.network.send(origin, {
        method: 'POST',
        path: `/v3/${method}`,
        headers: {
          'content-type': 'application/json',
          // A member that is cut off from the quorum then fails at once instead of waiting.
          'grpc-metadata-hasleader': 'true',
          ...(this.#authToken === undefined ? {} : { authorization: this.#authToken }),
        },
        body: new TextEncoder().encode(JSON.stringify(body)),
        signal: timed.signal,
        responseBytesMax: RESPONSE_BYTES_MAX,
      })
      const json: unknown = JSON.parse(new TextDecoder().decode(response.body))
      // A streaming method wraps its response in `result`, and reports errors with status 200.
      const result = fieldOf(json, 'result') ?? json
      if (response.status === 200 && fieldOf(result, 'header') !== undefined) return result
      const message = fieldOf(json, 'message') ?? fieldOf(json, 'error', 'message')
      const reason = typeof message === 'string' ? message.slice(0, 200) : 'unexpected response'
      throw unavailableError(`${reason} (status ${response.status})`)
    } finally {
      timed.release()
    }
  }
}

function unavailableError(detail: string): HoldfastError {
  return new HoldfastError('HF_LEASE_STORE_UNAVAILABLE', { detail })
}
