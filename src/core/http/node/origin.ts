/**
 * Helpers for formatting an origin and for reporting a failure to listen on a port.
 */
import { HoldfastError } from '../../base/errors/error.ts'

/** Returns `http://host:port`, with an IPv6 address in brackets. */
export function formatOrigin(
  host: string,
  port: number,
  scheme: 'http' | 'https' = 'http',
): string {
  return new URL(`${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`).origin
}

/**
 * Converts a listen error to HF_PORT_IN_USE, or to HF_CONFIG_INVALID for other causes such as a
 * non-local host.
 */
export function toListenError(
  host: string,
  port: number,
  cause: NodeJS.ErrnoException,
): HoldfastError {
  if (cause.code === 'EADDRINUSE') {
    return new HoldfastError('HF_PORT_IN_USE', {
      detail: `port ${port} on ${host} is already in use`,
      cause,
    })
  }
  const detail = `cannot listen on port ${port} on ${host}: ${cause.message}`
  return new HoldfastError('HF_CONFIG_INVALID', { detail, cause })
}
