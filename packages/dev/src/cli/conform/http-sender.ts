/**
 * Sends the requests of `holdfast conform`. The runtime's client cannot withhold part of a body or
 * leave out its certificate, so this uses `node:http`. It follows no redirects and uses no proxy.
 */
import { readFileSync } from 'node:fs'
import { type IncomingMessage, request as requestHttp } from 'node:http'
import { request as requestHttps, type RequestOptions } from 'node:https'
import {
  type Config,
  expandServiceName,
  nodeTimers,
  ServiceIdentities,
  type WireResponse,
} from 'holdfast/internal'
import { NoResponse, type Target } from '../../conform/index.ts'

/** The settings of mutual TLS. */
export type TlsConfig = Extract<Config['security'], { readonly kind: 'tls' }>

const REQUEST_MS_MAX = 15_000
const RESPONSE_BYTES_MAX = 8_388_608
const CLOSED_BY_SERVER = /^(ECONNRESET|EPIPE|ERR_SSL_.*ALERT.*)$/

/** Returns the function that sends to `service` at `origin`. */
export function createSender(
  origin: URL,
  service: string,
  tls: TlsConfig | undefined,
): Target['send'] {
  return async ({ path, headers, body, identity, beforeLastByte }) => {
    const bytes = Buffer.from(body)
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
    try {
      const request = (tls === undefined ? requestHttp : requestHttps)(new URL(path, origin), {
        method: 'POST',
        agent: false,
        headers: { ...headers, 'content-length': bytes.length },
        ...(tls && readTlsOptions(tls, service, identity)),
      })
      request.on('response', resolve).on('error', reject).setNoDelay()
      const cancel = nodeTimers.after(REQUEST_MS_MAX, () =>
        request.destroy(new Error(`timed out after ${REQUEST_MS_MAX} ms`)),
      )
      request.on('close', cancel)
      if (beforeLastByte === undefined) request.end(bytes)
      else
        request.write(
          bytes.subarray(0, -1),
          () => void beforeLastByte().then(() => request.end(bytes.subarray(-1))),
        )
      return await readResponse(await promise)
    } catch (error) {
      const { code = '', message }: NodeJS.ErrnoException = Object(error)
      throw new NoResponse(message.trim() || code, CLOSED_BY_SERVER.test(code))
    }
  }
}

function readTlsOptions(
  tls: TlsConfig,
  service: string,
  identity: string | undefined,
): RequestOptions {
  const read = (file: string): Buffer => readFileSync(expandServiceName(file, identity ?? service))
  const expected = `URI:${new ServiceIdentities(tls).idOf(service)}`
  return {
    ca: read(tls.caFile),
    ...(identity !== undefined && { cert: read(tls.certFile), key: read(tls.keyFile) }),
    minVersion: 'TLSv1.3',
    rejectUnauthorized: true,
    checkServerIdentity: (_host, { subjectaltname = '' }) => {
      const found = subjectaltname
        .split(', ')
        .filter((name) => name.startsWith('URI:'))
        .join(', ')
      return found === expected
        ? undefined
        : new Error(`the server's certificate has '${found}' instead of '${expected}'`)
    },
  }
}

async function readResponse(response: IncomingMessage): Promise<WireResponse> {
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of response) {
      bytes += chunk.length
      if (bytes > RESPONSE_BYTES_MAX) throw new Error(`it exceeds ${RESPONSE_BYTES_MAX} bytes`)
      chunks.push(chunk)
    }
  } catch (cause) {
    // This error has no code, so that a response that breaks off is not taken for a denial.
    throw new Error(`the body could not be read: ${String(cause)}`, { cause })
  }
  const headers = Object.entries(response.headers).map(([name, value]) => [name, String(value)])
  return {
    status: response.statusCode ?? 0,
    headers: Object.fromEntries(headers),
    body: Buffer.concat(chunks),
  }
}
