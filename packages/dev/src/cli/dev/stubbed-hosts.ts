/**
 * Keeps an SDK from reaching a provider whose stub `holdfast dev` runs. A contract names no host, so the provider is
 * recognized by its domain: the stub of `stripe` stands for `api.stripe.com`.
 */
import { Socket } from 'node:net'
import { HoldfastError, toEnvName } from 'holdfast/internal'
import { intercept } from './network-watch.ts'

/** Makes each connection to the domain of one of the services throw, until the returned function is called. */
export function refuseStubbedHosts(services: readonly string[]): () => void {
  return intercept(Socket.prototype, 'connect', (_, args) => {
    // `net.connect` passes its arguments on as one array.
    const [first, second] = args.flat()
    const host = String(Reflect.get(Object(first), 'host') ?? second)
    const domain = host.split('.').at(-2)
    const service = services.find((name) => name.toLowerCase() === domain)
    if (service === undefined) return
    const variable = `HOLDFAST_URL_${toEnvName(service)}`
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the stub of '${service}' is running, but something connects to the real ${host}`,
      fix: `Give the SDK the address in ${variable} (docs/services/stubs.md). To use the real provider, set that variable to it.`,
    })
  })
}
