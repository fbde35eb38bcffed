/**
 * The options for etcd, and their validation.
 */
import { describeUnknownOption } from '../../../core/model/options.ts'

/** The location of an etcd cluster that grants the leases of leaders. */
export interface EtcdOptions {
  /**
   * The client URLs of 1 to 9 members, such as `https://etcd-1:2379`. If etcd requires
   * authentication, include `user:password@` in each.
   */
  readonly endpoints: readonly string[]
  /**
   * The prefix of all keys. Deployments that share a cluster need different prefixes.
   *
   * @defaultValue 'holdfast'
   */
  readonly prefix?: string | undefined
}

const ENDPOINTS_MAX = 9

/** Describes what is wrong with the options, without their values, or returns `undefined`. */
export function describeEtcdProblem(options: EtcdOptions): string | undefined {
  const { endpoints, prefix } = options
  const unknown = describeUnknownOption(options, ['endpoints', 'prefix'])
  if (unknown !== undefined) return unknown
  if (prefix === '') return 'the prefix must not be empty'
  const count = Array.isArray(endpoints) ? endpoints.length : 0
  if (count >= 1 && count <= ENDPOINTS_MAX && endpoints.every(isEndpoint)) return undefined
  return `expected 1 to ${ENDPOINTS_MAX} URLs such as http://host:2379, without a path (the values are not shown)`
}

function isEndpoint(text: string): boolean {
  const url = URL.parse(text)
  if (url === null || /%(?![\da-f]{2})/i.test(text)) return false
  return /^https?:$/.test(url.protocol) && `${url.pathname}${url.search}${url.hash}` === '/'
}
