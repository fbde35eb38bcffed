/**
 * Records which service is at the other end of a connection, for the HTTP server.
 */

/** The service at the other end of a connection, as proven by its certificate. */
export interface VerifiedPeer {
  readonly name: string
  /** True once the connection should close after its current requests. */
  isRetired: boolean
}

/** The peers of authenticated sockets. Only the code that verifies a handshake adds entries. */
export const verifiedPeers: WeakMap<object, VerifiedPeer> = new WeakMap()
