/**
 * Records which service is at the other end of a connection, for the servers of both transports.
 */

/** The service at the other end of a connection, as proven by its certificate. */
export interface VerifiedPeer {
  readonly name: string
  /** True once the connection should close after its current requests. */
  isRetired: boolean
  /** Called when `isRetired` becomes true. */
  onRetire?: () => void
}

/** The peers of authenticated sockets. Only the code that verifies a handshake adds entries. */
export const verifiedPeers: WeakMap<object, VerifiedPeer> = new WeakMap()
