/**
 * The files and options that `holdfast dev`, `holdfast console` and `holdfast incident` share.
 */
import { join } from 'node:path'
import { HoldfastError, isLoopback, readAdminTokens, type System } from 'holdfast/internal'
import { ensureStateFolder } from '../state-dir.ts'

/** The options that select deployed instances. */
export interface AttachOptions {
  readonly instance?: readonly string[]
  readonly storage?: string
  readonly allowPlaintext?: boolean
}

/** Returns the path of a file of the console, in `HOLDFAST_DIR`. */
export function consoleFile(name: string): string {
  return join(ensureStateFolder(process.env['HOLDFAST_DIR'] || '.holdfast', 'console'), name)
}

/** Returns the default storage file. Development data is kept apart from that of deployments. */
export function storageFile({ name }: System, mode: 'dev' | 'attached'): string {
  return consoleFile(`${name}-${mode}.sqlite`)
}

/** Returns the admin token in the environment. @throws HF_CONFIG_INVALID (effect none) */
export function readAdminToken(isReadOnly: boolean): string {
  const problems: string[] = []
  const tokens = readAdminTokens(process.env, problems)
  const token = tokens.find(({ canWrite }) => canWrite !== isReadOnly) ?? tokens[0]
  if (token !== undefined && problems.length === 0) return token.secret
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: problems.join('; '),
    fix: 'Set it to one of the tokens that the instances accept. See docs/reference/console.md.',
  })
}

/** Validates the URLs of the instances. @throws HF_USAGE (effect none) */
export function readInstanceUrls({ instance = [], allowPlaintext }: AttachOptions): string[] {
  return instance.map((text) => {
    const prefix = text.startsWith('dns+http:') ? 'dns+' : ''
    const origin = parseOrigin('--instance', text.slice(prefix.length))
    const { protocol, hostname } = new URL(origin)
    if (protocol === 'https:' || allowPlaintext || isLoopback(hostname.replaceAll(/[[\]]/g, '')))
      return prefix + origin
    throw new HoldfastError('HF_USAGE', {
      detail: `the admin token would be sent to ${origin} in plain text`,
      fix: 'Use https or a tunnel to localhost. If the network encrypts the traffic, pass --allow-plaintext.',
    })
  })
}

/** Validates the value of an option. The error omits it, because a URL can contain a password. */
export function parseOrigin(option: string, text: string): string {
  const url = URL.parse(text)
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`)
    return url.origin
  throw new HoldfastError('HF_USAGE', {
    detail: `${option} must be an origin without a path, such as https://orders-1.internal:9000`,
  })
}
