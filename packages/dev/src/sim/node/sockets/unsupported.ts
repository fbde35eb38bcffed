/**
 * Descriptions of the network use that is not simulated, each with the way around it. They complete
 * the sentence "The process ...".
 */
import { HTTP_PORT, HTTPS_PORT } from '../../network/hosts.ts'

/** A host and a port. The port of a Unix socket is 0. */
interface Address {
  readonly host: string
  readonly port: number
}

/** Features that are recognized without a destination. */
export const UNSUPPORTED = {
  http2: 'used HTTP/2 or gRPC, which is not simulated (use HTTP/1.1, or set `allowHTTP1`)',
  webSocket:
    'opened a WebSocket, which is not simulated (turn it off, or replace its client with `mocks` or `replacements`)',
  eventStream:
    'kept a stream of server-sent events open, which is not simulated (end the stream within 3 seconds, or do not request it)',
  proxy: 'used an HTTP proxy, which is not simulated (remove the proxy setting in the simulation)',
  sharedSocket:
    'used a connection that another simulated process opened (create the client or dispatcher in each process, and add its package to `isolatedPackages`)',
} as const

/** Protocols by the first bytes that their clients send. */
const SIGNATURES: readonly (readonly [RegExp, string])[] = [
  [/^\*\d+\r\n\$/, 'Redis'],
  [/^PRI \* HTTP\/2/, 'HTTP/2'],
  [/^AMQP/, 'AMQP'],
]

/** Protocols in which the server speaks first, by their usual port. */
export const SERVER_FIRST_PORTS: ReadonlyMap<number, string> = new Map([
  [25, 'SMTP'],
  [465, 'SMTP'],
  [587, 'SMTP'],
  [1025, 'SMTP'],
  [2525, 'SMTP'],
  [3306, 'MySQL'],
  [4222, 'NATS'],
])

const PORTS: ReadonlyMap<number, string> = new Map([
  ...SERVER_FIRST_PORTS,
  [1883, 'MQTT'],
  [5432, 'PostgreSQL'],
  [6379, 'Redis'],
  [9092, 'Kafka'],
  [11_211, 'Memcached'],
  [27_017, 'MongoDB'],
])

function formatAddress({ host, port }: Address): string {
  return [0, HTTP_PORT, HTTPS_PORT].includes(port) ? host : `${host}:${port}`
}

/** Describes a connection that no protocol accepts. */
export function describeProtocol(destination: Address, firstBytes?: Buffer): string {
  const text = firstBytes?.toString('latin1', 0, 32) ?? ''
  const name =
    SIGNATURES.find(([pattern]) => pattern.test(text))?.[1] ??
    PORTS.get(destination.port) ??
    'an unknown protocol'
  const address = formatAddress(destination)
  return `connected to ${address} with ${name}, which is not simulated (replace its client with \`mocks\` or \`replacements\`, or refuse the connection with \`hosts: { '${address}': null }\`)`
}

/** Describes an HTTP request to a host at which nothing answers. */
export function describeUnknownHost(destination: Address): string {
  const address = formatAddress(destination)
  if (destination.port === 0)
    return `sent a request to the Unix socket ${address}, which is not simulated (use a host and a port)`
  return `sent a request to the unknown host ${address} (add a fake for '${address}' to the scenario's \`vendors\`, or refuse the connection with \`hosts: { '${address}': null }\`)`
}
