/**
 * Sends requests with `curl` and `openssl s_client`, which share no code with Holdfast.
 */
import { execFile } from 'node:child_process'
import type { TlsFiles } from './test-pki.ts'

/** A POST request. `curl` sends a GET request if there is no body. */
export interface RawRequest {
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
}

/** Sends a request, and returns the response's status or `undefined` if there was no response. */
export type OutsideClient = (
  origin: string,
  request: RawRequest,
  files?: Pick<TlsFiles, 'certFile' | 'keyFile'>,
) => Promise<number | undefined>

/** Uses `curl`, which accepts any server. */
export const curl: OutsideClient = async (origin, { path, headers, body }, files) =>
  run('curl', [
    ...'--silent --include --insecure --noproxy *'.split(' '),
    ...(files === undefined ? [] : ['--cert', files.certFile, '--key', files.keyFile]),
    ...Object.entries(headers).flatMap(([name, value]) => ['--header', `${name}: ${value}`]),
    ...(body === undefined ? [] : ['--data-binary', body]),
    origin + path,
  ])

/** Uses `openssl s_client`, which sends the request as soon as its side of the handshake is done. */
export const openssl: OutsideClient = async (origin, { path, headers, body = '' }, files) => {
  const all = { ...headers, host: 'test', connection: 'close', 'content-length': body.length }
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}`)
  const identity = files === undefined ? [] : ['-cert', files.certFile, '-key', files.keyFile]
  return run(
    'openssl',
    ['s_client', '-quiet', '-connect', new URL(origin).host, ...identity],
    [`POST ${path} HTTP/1.1`, ...lines, '', body].join('\r\n'),
  )
}

async function run(command: string, args: string[], input = ''): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const child = execFile(command, args, { timeout: 60_000 }, (error, output) => {
      // A missing program or a timeout must not count as a rejection by the server.
      if (error !== null && typeof error.code !== 'number') return reject(error)
      const status = /^HTTP\/1\.1 (\d{3})/.exec(output)?.[1]
      resolve(status === undefined ? undefined : Number(status))
    })
    child.stdin?.on('error', () => {}).end(input)
  })
}
