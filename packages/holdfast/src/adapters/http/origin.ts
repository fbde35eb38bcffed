/**
 * Where a port is, and why nobody could listen on it.
 */
import { HoldfastError } from '../../errors/index.ts'

/** `http://host:port`, with an address of IPv6 in brackets. */
export function originOf(host: string, port: number): string {
  return new URL(`http://${host.includes(':') ? `[${host}]` : host}:${port}`).origin
}

/** HF_PORT_IN_USE, or HF_CONFIG_INVALID where the host is none of this machine. */
export function unopened(host: string, port: number, cause: NodeJS.ErrnoException): HoldfastError {
  if (cause.code === 'EADDRINUSE') {
    return new HoldfastError('HF_PORT_IN_USE', {
      detail: `port ${port} of ${host} has a listener already`,
      cause,
    })
  }
  const detail = `cannot listen on port ${port} of ${host}: ${cause.message}`
  return new HoldfastError('HF_CONFIG_INVALID', { detail, cause })
}
