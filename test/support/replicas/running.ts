/** Runs the system of the replica tests, and calls it as a client that keeps a position token. */
import { serve } from 'holdfast/services'
import type { TelemetryEvent } from '../../../src/core/telemetry/events.ts'
import { eventually } from '../eventually.ts'
import { createRegisters, type Variant } from './system.ts'

/** A caller. Without `token`, its requests have none. */
export interface Session {
  /** True for a client that keeps neither a token nor receipts. */
  readonly isPlain?: boolean
  token?: string | undefined
}

/** The result of one request. `code` is set if it failed. */
export interface Answer {
  readonly version: number | undefined
  readonly code: string | undefined
}

type Routed = Extract<TelemetryEvent, { type: 'query.routed' }>

/** The running system. */
export interface Registers extends AsyncDisposable {
  /** `path` is like `store/own`. */
  call(session: Session, path: string, key: string, version?: number): Promise<Answer>
  readonly routes: Routed[]
  readonly inspect: Awaited<ReturnType<typeof serve>>['inspect']
  /** Returns when a replica has served the query for this session. */
  untilReplicaServes(session: Session, path: string): Promise<void>
}

/** Starts `store`, and also `front` if it is given a database. */
export async function startRegisters(
  { url }: { readonly url: string },
  replicas: readonly { readonly url: string }[],
  { frontUrl, ...variant }: Variant & { readonly frontUrl?: string } = {},
): Promise<Registers> {
  const routes: Routed[] = []
  const running = await serve(createRegisters(variant), {
    environment: {
      PORT: '0',
      HOLDFAST_INTERNAL_HOST: '127.0.0.1',
      HOLDFAST_ACCESS: 'audit',
      HOLDFAST_LOG_LEVEL: 'error',
      HOLDFAST_SERVICES: frontUrl === undefined ? 'store' : 'store,front',
      DATABASE_URL_STORE: url,
      DATABASE_URL_FRONT: frontUrl,
      DATABASE_REPLICA_URL_STORE: replicas.map((each) => each.url).join(','),
    },
    onTelemetry: (event) => void (event.type === 'query.routed' && routes.push(event)),
  })
  const call: Registers['call'] = async (session, path, key, version) => {
    const origin = running.services.find(({ name }) => path.startsWith(name))?.origin
    const response = await fetch(`${origin}/${path}`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        'holdfast-deadline-ms': '30000',
        ...(session.isPlain ? {} : { 'holdfast-receipts': 'none' }),
        ...(session.token === undefined ? {} : { 'holdfast-position': session.token }),
      },
      body: JSON.stringify({ key, version }),
    })
    // Only `store` reports positions, so its entry is the whole token.
    session.token = response.headers.get('holdfast-position') ?? session.token
    const text = await response.text()
    if (response.ok) return { version: Number(text), code: undefined }
    return { version: undefined, code: /HF_\w+/.exec(text)?.[0] ?? text }
  }
  return {
    call,
    routes,
    inspect: async () => running.inspect(),
    untilReplicaServes: async (session, path) =>
      eventually(async () => {
        const { code } = await call({ ...session }, path, 'any')
        return code === undefined && routes.at(-1)?.replica !== undefined
      }, `a replica serves ${path}`),
    [Symbol.asyncDispose]: async () => running.drain(),
  }
}
