/**
 * A server process that responds to `/quick` and leaves all other requests pending until it is
 * killed.
 */
import { httpNetwork } from '../../src/calls/http/network.ts'
import type { WireHandler } from '../../src/core/base/world/network.ts'

const handle: WireHandler = async ({ path }) => {
  process.send?.({ started: path })
  if (path !== '/quick') await new Promise(() => {})
  return { status: 200, headers: {}, body: new Uint8Array() }
}

const { origin } = await httpNetwork().listen({ host: '127.0.0.1', port: 0 }, handle)
process.send?.({ origin })
