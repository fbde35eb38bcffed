/**
 * The interface through which the HTTP client opens authenticated connections.
 */
import type { Socket } from 'node:net'

/** Opens a connection to an origin within a bounded time. It rejects if it cannot trust the peer. */
export type Connector = (origin: string) => Promise<Socket>
