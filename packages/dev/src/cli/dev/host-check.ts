/**
 * Rejects requests to the ports of `holdfast dev` whose `Host` is not a name of this machine.
 *
 * A web page can make its own domain resolve to 127.0.0.1 (DNS rebinding). The browser then treats
 * these ports as the page's origin, but still sends that domain as `Host`.
 */
import { isIP } from 'node:net'
import {
  type Config,
  type InternalServeOptions,
  type Network,
  type WireResponse,
  WRAP_NETWORK,
} from 'holdfast/internal'

const VARIABLE = 'HOLDFAST_DEV_ALLOWED_HOSTS'

/** Returns the options of `serve` with the check added to every port. */
export function withHostCheck(
  { [WRAP_NETWORK]: wrap = (network: Network) => network }: InternalServeOptions,
  { host, internalHost }: Pick<Config, 'host' | 'internalHost'>,
  environment: Readonly<Record<string, string | undefined>>,
): Required<Pick<InternalServeOptions, typeof WRAP_NETWORK>> {
  const listed = [host, internalHost, ...(environment[VARIABLE] ?? '').split(',')]
  const names = new Set(listed.map((name) => name.trim().toLowerCase()))
  const isAllowed = (header: string | undefined): boolean => {
    // A browser always sends the header.
    if (header === undefined) return true
    const name = header.toLowerCase().replace(/:\d+$/, '')
    const isAddress = isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0
    return isAddress || /(^|\.)localhost$/.test(name) || names.has(name)
  }
  const check = (network: Network): Network => ({
    send: (origin, request) => network.send(origin, request),
    prepare: async () => network.prepare?.(),
    listen: async (address, handler) =>
      network.listen(address, async (request) =>
        isAllowed(request.headers['host']) ? handler(request) : FORBIDDEN,
      ),
  })
  return { [WRAP_NETWORK]: (network) => check(wrap(network)) }
}

const FORBIDDEN: WireResponse = {
  status: 403,
  headers: { 'content-type': 'text/plain' },
  body: new TextEncoder().encode(
    `holdfast dev accepts only localhost and IP addresses as the Host. Add other names to ${VARIABLE}.\n`,
  ),
}
