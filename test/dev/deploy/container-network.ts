/**
 * Preloaded into a process that stands for a container. It gives the process a loopback address of
 * its own, and resolves only the names in `CONTAINER_HOSTS`.
 */
import dns from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import { type ListenOptions, Server } from 'node:net'

const hosts: Readonly<Record<string, string>> = JSON.parse(process.env['CONTAINER_HOSTS'] ?? '{}')
const { lookup } = dns
const listen = Reflect.get(Server.prototype, 'listen')

Object.assign(dns.promises.Resolver.prototype, {
  resolve4: async (name: string) => (name in hosts ? [{ address: hosts[name], ttl: 30 }] : []),
  resolve6: async () => [],
})
Object.assign(dns, {
  lookup: (name: string, ...rest: unknown[]) =>
    Reflect.apply(lookup, dns, [hosts[name] ?? name, ...rest]),
})
Object.assign(Server.prototype, {
  listen(this: Server, options: ListenOptions, ...rest: unknown[]) {
    const host = options.host === '0.0.0.0' ? process.env['CONTAINER_ADDRESS'] : options.host
    return Reflect.apply(listen, this, [{ ...options, host }, ...rest])
  },
})
syncBuiltinESMExports()
