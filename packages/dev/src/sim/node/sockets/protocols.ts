/**
 * Chooses the protocol that serves an outgoing connection.
 *
 * Programs take their addresses from configuration, so a port says little. A connection is
 * therefore assigned when the program sends its first bytes. HTTP is tried after the registered
 * protocols.
 */
import type { Incarnation } from '../../kernel/process.ts'
import type { SocketListener, SocketPeer } from './memory-socket.ts'

/** Where a program connects to. */
export interface Destination {
  /** The host name or IP address as the program wrote it, in lowercase, or a Unix socket's path. */
  readonly host: string
  readonly port: number
  /** True if it was opened with `tls.connect`. The bytes are never encrypted. */
  readonly isSecure: boolean
}

/** The simulator's end of an outgoing connection. */
export interface Connection extends Destination, SocketPeer {
  readonly from: Incarnation
  /** Fails the run with a description such as `connected to Redis`, at the line that connected. */
  reportUnsupported(what: string): void
}

/**
 * Serves a connection, or returns `undefined` to leave it to the next protocol. It runs in the
 * connecting process. The listener's `onData` then receives `firstBytes` too.
 */
export type Protocol = (connection: Connection, firstBytes: Buffer) => SocketListener | undefined

const protocols = new WeakMap<Incarnation, readonly Protocol[]>()

/** Offers the connections that `incarnation` opens to a protocol. */
export function registerProtocol(incarnation: Incarnation, protocol: Protocol): void {
  protocols.set(incarnation, [...(protocols.get(incarnation) ?? []), protocol])
}

/** Returns the listener of the first protocol that accepts the connection. */
export function acceptConnection(
  connection: Connection,
  firstBytes: Buffer,
): SocketListener | undefined {
  for (const protocol of protocols.get(connection.from) ?? []) {
    const listener = protocol(connection, firstBytes)
    if (listener !== undefined) return listener
  }
  return undefined
}
